// Package integration tests whole runs through the API of package shoal, with several peers in one process. Most of
// the tests need SHOAL_TESTS=full; see internal/testing/tier.
package integration
