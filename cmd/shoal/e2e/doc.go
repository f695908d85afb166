// Package e2e tests the program as users run it: by its arguments, output, exit codes and files. Most of the tests
// start processes, and so need SHOAL_TESTS=full or long; see internal/testing/tier.
package e2e
