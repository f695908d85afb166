// Package family holds all that Shoal knows about each built-in type of model, as one record in one table. Other
// packages ask here, and never compare model.type with a name. docs/internals/extending.md says how to add a family.
//
//	family.go  the record and the table
//	shape.go   a model's sizes
//	config.go  reading and writing config.json, as far as all families do it alike
//	gpt2.go, llama.go, vit.go
//	           the records
//
// The layers are in the packages below model. Package runfile takes its model types from the table, so this package
// can't import it.
package family
