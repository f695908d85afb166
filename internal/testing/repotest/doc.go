// Package repotest tests the repository as a whole: its style, the references in its docs and comments, and the API
// that programs outside it rely on.
package repotest
