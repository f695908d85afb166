// Package team lets the machines that hold one link work for all runs of one owner.
//
// The owner keeps a [Team] in a folder: a key, a secret, and where to be found. While a run goes on, [Announce] listens
// there under that key. A [Lender] keeps asking it with [Ask], and joins what is announced, within its limits. So
// nothing runs at the owner's between two runs, and a relay stores nothing. docs/internals/protocol.md has the rules,
// and docs/lend.md is the manual.
package team
