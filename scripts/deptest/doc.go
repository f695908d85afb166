// Package deptest holds the tests that span both modules, shoal and shoal/scripts. They live here so that the
// product's go.mod need not require the tools they use. The import rules are in shoal/internal/testing/deptest.
package deptest
