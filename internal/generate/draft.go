package generate

// Reading many tokens at once costs little more than reading one, because the weights are loaded only once. So Generate
// guesses how the text goes on, computes the scores after each guessed token, and keeps those up to the first wrong
// guess (Leviathan et al. 2023, arXiv 2211.17192). That doesn't change the text.

const (
	minMatch = 2  // tokens at the end of the text that a draft must have
	maxMatch = 12 // a longer match is no better
)

// guess returns the tokens that follow the end of text in one of the drafts. The better that end matches, the more
// tokens it risks, up to most.
func guess(drafts [][]int32, text []int32, most int) (next []int32) {
	best := minMatch - 1
	for _, draft := range drafts {
		for end := 1; end < len(draft); end++ {
			n := 0
			for n < min(end, len(text), maxMatch) && draft[end-1-n] == text[len(text)-1-n] {
				n++
			}
			if n > best {
				best, next = n, draft[end:min(len(draft), end+2*n, end+max(0, most))]
			}
		}
	}
	return next
}
