// Package recipe chooses the model and the number of steps for `shoal train`.
//
// The choice depends only on the data, never on the machine's speed, so the same file gives the same model everywhere.
package recipe
