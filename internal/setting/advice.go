package setting

// Every message that tells the user to change a setting is built from one of these phrases. They name Go fields. The
// shoal program replaces each phrase with one that names a flag (cli/advice.go). The browser page cuts off any
// clause that names a field of Config, because a visitor can't change it.
//
// A phrase that ends in a space or a colon is followed by a value.
const (
	UseCPU         = "compute with Config.Device set to cpu"
	CPUInstead     = "set Config.Device to cpu for the processor"
	ShareGPU       = "to share it, set Config.Device to cuda:"
	NameCheckpoint = "give the folder of the checkpoints too, in Config.Checkpoint"
	Resume         = "set Config.Resume to continue"
	ResumeFromLast = "resume from the last checkpoint with Config.Resume"
	OmitPeers      = "leave Config.Peers at 0"
	WaitForPeers   = "set Config.Peers to wait for them"
	AddVia         = "set Config.Via to HOST:PORT"
	JoinVia        = "its address in Config.Via and Config.Link set to "
	UseRelay       = "start the run with its address in Config.Relay"
	NewJob         = "for a new run, change Cluster.Job or Cluster.Token"
	NewLinks       = "set Config.NewLinks to replace it"
	NameOut        = "name a folder in Config.Out"
	NameFiles      = "by setting Config.Files to "
	TrainingFiles  = "use data.path or Config.Files for training files"
	OtherImages    = "use data.path or Config.Files to train on other images"
	OmitFiles      = "leave Config.Files empty"
	JoinWithFiles  = "can join with Config.Files set to "
	NameFrom       = "give its folder in model.from or Config.From"
	Merge          = "merge it into its base model with Trained.Merge"
	OpenAdapter    = "open it together with its base model, by OpenWithAdapter"
	OfferMore      = "raise Config.Memory to keep all of it"
	OtherCache     = "set Config.Cache to another folder"
	OmitFrom       = "leave Config.From empty"
	JoinWithFrom   = "can join with Config.From set to "
	AllowOtherData = "set Trained.OtherData"
	NameLink       = "in PlanConfig.Link"
	ShowLogs       = "Config.Verbose shows where"
	SkipBad        = "leave them out with data.skip_bad"
	NameColumns    = "set data.columns to "
	PlanAgain      = "make another with MakePlan"
)
