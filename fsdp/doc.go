// Package fsdp trains a model.Model by fully sharded data parallelism (Rajbhandari et al. 2020, arXiv 1910.02054,
// stage 3; Zhao et al. 2023, arXiv 2304.11277). Each member keeps one shard of every unit's parameters, gradient and
// optimizer state. It gathers a whole unit only while computing it, and sends the gradient back to the shards' owners.
//
// [Engine.Run] is a member's whole training loop. The package has no network code; it declares the [Comm] that it
// needs, and [LocalMesh] implements Comm within one process. [Decider] is the leader's part. [Solo] takes the same
// steps on one device, without a log or a network.
//
// The result does not depend on the number of members: gradients are summed as integers (see [Format] for the
// exceptions), and every scalar of the update comes from the log.
//
// A step takes one or more attempts. An attempt may end at any point, for example when a member dies. Nobody changes
// any parameters before the log commits the step, and by then everybody has what the update needs. The rules are in
// docs/internals/protocol.md.
//
// # Files
//
// One step, in reading order:
//
//	step.go       drives the step; start here
//	forward.go    the forward pass
//	backward.go   the backward pass
//	reduce.go     gradients go to their owners, which add them up
//	decide.go     the leader turns the members' reports (ready.go) into an Outcome (outcome.go)
//	update.go     AdamW, once the step is committed
//
// The parts of a step:
//
//	attempt.go         the state and buffers of one attempt
//	deal.go            who computes which microbatches, with sizes.go if they differ; microbatch.go loads them
//	schedule.go        when units are gathered and released; mesh.reshard takes effect here
//	gather.go          the all-gather, with prefetching; slices.go cuts the root unit for it
//	base.go            the tensors under an adapter, which are read instead of gathered
//	sink.go            the gradients of embedding and head, in slices
//	fixed.go           quantizes gradients to integers; float.go is the alternative, format.go the interface
//	learning_rate.go   warmup and cosine decay
//	apply.go           follows the log from one attempt to the next
//	evaluate.go        the held-out loss and the best step; export.go hands over the final model
//	preview.go         shows the model to a Viewer, passes notes, and says whose work a step is
//
// A split by layers, in which activations travel instead of parameters:
//
//	route.go      which member computes which stages
//	pipeline.go   a member's legs, forward and backward
//	inbox.go      activations that arrive and leave
//
// Setup and state:
//
//	engine.go       Engine and Result; config.go has the settings, start.go the initial state
//	solo.go         steps without a log or a network
//	comm.go         the interface to the mesh; local.go and local_log.go are LocalMesh
//	layout.go       flat vectors and their ranges; wrap.go groups units and freezes tensors
//	placement.go    who holds which range; holding.go stores this member's ranges
//	hash.go         the state hash
//	checkpoint.go   saving and resuming; pause.go stops a run at a checkpoint
//	device.go       tracks device buffers; bytes.go pools host buffers
//
// Members that come, go, lag or fail:
//
//	backup.go   owners send their sums to the backups, which take the same update
//	fill.go     copies a range to a new holder while training continues
//	audit.go    compares the copies of each range
//	claim.go    double-checks reports of NaN or huge gradients, with finite.go
//	cost.go     estimates each member's speed; standby.go finds members too slow to hold state
//
// Predictions and measurements:
//
//	memory.go     the memory that a member needs
//	traffic.go    the bytes that it receives
//	rehearse.go   times real steps against simulated peers (rehearse_comm.go, rehearse_barrier.go)
//	trace.go      timed events; timeline.go adds them up
package fsdp
