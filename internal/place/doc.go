// Package place decides which peers hold which parameters. A model's flat vectors are cut once into fixed ranges. A Map
// names each range's owner and backups, which together are its holders.
//
// Every peer must compute the same maps from the same log, so the package is pure integer arithmetic: no randomness,
// clock, map iteration or floating point.
//
// # From one map to the next
//
//	Start     the first map of a run, when nobody holds anything yet and everything can be made from the seed
//	Survive   a map after deaths: backups replace dead owners; no data moves
//	Want      the target map for the current peers
//	Missing   the transfers (fills) that lead from a map to the wanted one
//	Settle    the wanted map for the ranges whose fills are done
//
// After a death, call Survive and Want, run the fills while training continues, then call Settle. A newcomer is a rank
// without ranges; Want gives it some. A leaving peer has Keep set to false; Want moves all its ranges to others.
//
// # Files
//
//	place.go     Range, Peer, Map, and queries on a map
//	change.go    Survive, Missing, Settle
//	want.go      Start and Want: owners
//	backups.go   Want: backups
//	whole.go     Start, Want and Survive for ranges that must stay together
//	standby.go   which slow peers need not hold any ranges
//	even.go      how loads are evened out with few moves
package place
