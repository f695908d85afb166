// Package status describes a run in progress as one of its peers sees it: how far it is, who takes part, how many
// deaths it can survive, and what it is waiting for.
//
// A program that trains with shoal.Run gets a [Status] from the shoal.Live that is passed to Config.OnLive. Any other
// program can decode the output of `shoal status --json` into one. [Status.Write] prints the same text as
// `shoal status`.
//
// A Status is plain data and doesn't change as the run continues. Its JSON form is stable within one [Version].
// docs/reference/status.md describes every field. For the results of a finished run, see package [shoal/report].
package status
