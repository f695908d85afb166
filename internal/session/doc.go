// Package session is one peer's part in a run. It connects the network (peer), the run's log (swarm) and the training
// engine (fsdp), which don't know each other. Package shoal is its public API.
//
// A peer has one session in each start of the run that it takes part in. A session consists of one or more memberships,
// because a peer that was removed by mistake rejoins as a new member.
//
// The life of a session, in reading order:
//
//	config.go      the settings; platform.go has the defaults that differ in a browser
//	process.go     Run: one session after another, and the wait between them
//	links.go       the key, ports, secret and bans that outlast a process
//	session.go     set up, then one membership after another
//	setup.go       from the settings to a peer that is ready, whether it starts the run or joins it
//	device.go      opening the device and checking its memory
//	network.go     the host, its meeting point, and notices about paths
//	cluster.go     finding or starting the run of a cluster
//	find.go        finding a run, and making it discoverable
//	join.go        starting or joining the run's log
//	membership.go  one membership and its views
//	starts.go      finding lost peers, and moving to a start that is ahead
//	stop.go        leaving the run, or pausing it
//	vacancy.go     waiting for a peer that a pipeline can't do without
//	progress.go    announcing steps and evaluations
//	report.go      the final report
//
// How the peers share the work is the session's mode. Only a mode's own files know which one a run uses:
//
//	mode.go            what a mode must do, and the choice of one
//	sharded.go         all members take each step together; rolling back
//	sharded_engine.go  creating the engine, and following it
//	sharded_comm.go    swarm.Node as an fsdp.Comm
//	sharded_judge.go   fsdp.Decider as the judge that the log's leader calls
//	sharded_report.go  its part of the report
//	islands.go         peers train separately: what sites and workers have in common
//	islands_site.go    a member's part
//	islands_worker.go  the part of a peer that only computes, and never joins the log
//	islands_line.go    a site with a slow line becomes a worker
//	islands_story.go   shares and previews on islands
//
// Files and data:
//
//	checkpoint.go  claiming the checkpoint folder
//	resume.go      choosing the checkpoint to resume from
//	save.go        saving checkpoints
//	copies.go      copying their files between peers
//	clock.go       when a checkpoint is due by the clock
//	pause.go       what a peer saves when it stops
//	keep.go        which peer keeps the trained model
//	chunks.go      serving and fetching the training data
//	parent.go      serving and fetching the model that the run starts from
//	base.go        loading that model as the base of a LoRA run
//	history.go     past losses, evaluations and views, which late joiners fetch
//	story.go       who has done how much, and the model's answers; previews.go opens what computes them
//
// Information for the caller:
//
//	status.go      the type Live and its Status
//	live.go        the other methods of Live
//	notice.go      messages for the user
//	work.go        how far a step or other long work has come
package session
