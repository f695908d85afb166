// Package checkpoint stores a run's checkpoints in a folder. A run can resume from them with any number of peers.
//
//	DIR/run.json                 the run that these checkpoints belong to
//	DIR/lock                     the id of the run that is using the folder
//	DIR/parent/                  the configuration and tokenizer of the model that the run started from, if any
//	DIR/step-000000020/unit-0003.rank-01.k7qxw2ma.safetensors
//	                             one owner's shard of one unit: parameters, and AdamW's m and v, all float32
//	DIR/step-000000020/history.k7qxw2ma.safetensors
//	                             the losses so far
//	DIR/step-000000020/manifest.json
//	                             written last: the run's progress (fsdp.Position) and each file's SHA-256
//
// A run on islands has one file with all the parameters and one with the last update instead; see islands.go.
//
// A member may also save all that it holds by itself; see part.go. A step with neither a manifest nor such a part is
// never read, and Sweep removes it. Peers may share one DIR or have one each; see spread.go.
//
// Every file is written under a temporary name, synced and renamed. The name of each safetensors file includes a random
// tag (k7qxw2ma above) that identifies the writer. If the view changes during a save, other members save the same step
// again, and the tags keep them from overwriting each other's files.
package checkpoint
