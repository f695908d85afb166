package family

// Shape has the same fields as runfile.Model, which documents them. Each converts to the other, so the compiler keeps
// them equal.
type Shape struct {
	Type     string
	From     string
	Image    int
	Patch    int
	Channels int
	Dim      int
	Depth    int
	Heads    int
	Classes  int
	Vocab    int
	Context  int

	Positions int
	KVHeads   int
	HeadDim   int
	Hidden    int
	NormEps   float64
	Untied    bool

	RopeTheta     float64
	RopeScaling   string
	RopeFactor    float64
	RopeLowFreq   float64
	RopeHighFreq  float64
	RopePositions int
	RopeGain      float64
	RopeShort     string
	RopeLong      string

	Window         int
	FullEvery      int
	RopeLocalTheta float64
	QueryScalar    int
	NoRopeEvery    int
	RopeShare      float64

	EmbeddingScale float64
	AttentionScale float64
	ResidualScale  float64
	LogitDivisor   float64
}
