package llama

// Config is the shape of a model. The first five fields must be given. For the others, zero means the default.
type Config struct {
	Vocab   int // size of the vocabulary; at most 2^24
	Context int // tokens per sample; at most 65536
	Dim     int // width of a token's vector; at most 65536
	Depth   int // blocks; at most 1024
	Heads   int // query heads per block

	KVHeads   int // key and value heads per block, a divisor of Heads; default Heads
	HeadDim   int // width of a head, an even number; default Dim/Heads
	Hidden    int // width of the MLP; default 8/3 of Dim, rounded up to a multiple of 16
	Positions int // length of the longest text that the model can generate; from Context (the default) to 2^19

	NormEps     float64 // added to the mean square in every norm; default 1e-6
	RopeTheta   float64 // base of the rotary frequencies; default 10000
	RopeScaling RopeScaling

	Untied  bool // the head has a matrix of its own instead of sharing the embeddings
	QKVBias bool // queries, keys and values have biases, as in Qwen2
	QKNorm  bool // each head's queries and keys are normalized, as in Qwen3
}

// RopeScaling lowers the rotary frequencies, so that a model can read longer texts than it was first trained on.
type RopeScaling struct {
	Type   string  // "" for none, "linear" or "llama3"
	Factor float64 // divides the frequencies; at least 1

	// "llama3" divides only the frequencies that make fewer than LowFreqFactor turns in OriginalPositions. It keeps
	// those that make more than HighFreqFactor turns, and interpolates between the two.
	LowFreqFactor, HighFreqFactor float64
	OriginalPositions             int
}
