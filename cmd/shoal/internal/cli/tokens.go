package cli

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"shoal/internal/locate"
	"shoal/internal/pretrained"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
)

func (a *app) tokensCommand() *cobra.Command {
	return &cobra.Command{
		Use:        "tokens MODEL",
		SuggestFor: []string{"tokenize", "tokenizer", "encode"},
		Short:      "Show the token ids that a model sees",
		Long: "Print a JSON list of token ids for each line of standard input, using the\n" +
			"tokenizer of MODEL, a folder or name. Line endings are not part of the text.\n" +
			"If the model expects a token before every text, the list begins with it.",
		Example: "  shoal tokens smol < lines.txt",
		Args:    takes(1, "a model's folder, and the text on standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := locate.Tokenizer(cmd.Context(), args[0], noticeOf(cmd))
			if err != nil {
				return wrongInput{err}
			}
			folder, err := pretrained.Dir(dir)
			if err != nil {
				return wrongInput{err}
			}
			t, err := tokenizer.Load(folder)
			if err != nil {
				return wrongInput{fmt.Errorf("%s: %w", args[0], err)}
			}
			return printTokens(a.stdout, a.stdin, t)
		},
	}
}

// maxTokensLine is the longest line that `shoal tokens` reads, in bytes.
const maxTokensLine = 64 << 20

func printTokens(w io.Writer, r io.Reader, t *tokenizer.Tokenizer) error {
	lines := bufio.NewScanner(text.Clean(transform.NewReader(r, unicode.BOMOverride(transform.Nop))))
	lines.Buffer(nil, maxTokensLine)
	n := 1
	for ; lines.Scan() && lines.Err() == nil; n++ { // after an error, Scan would still yield half a line
		ids := slices.Concat(t.Prefix(), t.Encode(lines.Text()), t.Suffix())
		if err := json.NewEncoder(w).Encode(append([]int32{}, ids...)); err != nil { // nil would print as null
			return err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return wrongInput{fmt.Errorf("line %d has more than 64 MiB: break it into shorter lines", n)}
	}
	if err := lines.Err(); err != nil {
		return wrongInput{fmt.Errorf("standard input: %w", err)}
	}
	return nil
}
