package vit

// HFConfig is the shape of a vision transformer as Hugging Face has it. Outside Config, zero means the default.
type HFConfig struct {
	Config
	Hidden  int     // width of the MLP; default 4*Dim
	NormEps float64 // added to the variance in every norm; default 1e-12

	// Encode turns a value x of channel i into (x-Mean[i]) / Std[i]. Both have one element per channel, or none.
	Mean, Std []float64
}
