package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
)

// noPreview is the value of --preview that turns previews off.
const noPreview = "none"

// storyFlags holds what a peer adds to the run's page and report.
type storyFlags struct {
	name    string
	prompts []string
	usual   bool // the command makes previews unless it is told not to
}

func (s *storyFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.name, "name", "", "`name` of this device on the run's page, which watchers see too (default: none)")
	if s.usual = cmd.Name() == "up" || cmd.Name() == "train"; s.usual {
		f.StringArrayVar(&s.prompts, "preview", nil, "`prompt` or picture whose answers everybody sees on the page, "+
			"or none; may be repeated (default: held-out samples, hidden from watchers)")
	}
}

// previews returns Config.Previews. The peers of a testnet make none, because they are there to be measured.
func (s *storyFlags) previews(child bool) bool { return s.usual && !child && len(s.prompts) == 0 }

var pictureFile = regexp.MustCompile(`(?i)^\S+\.(png|jpe?g|gif|webp|bmp)$`)

// check keeps the mistyped name of a picture from becoming a prompt.
func (s *storyFlags) check() error {
	for _, prompt := range s.prompts {
		if _, err := os.Stat(prompt); err != nil && pictureFile.MatchString(prompt) {
			return wrongInput{fmt.Errorf("--preview: %w: give a picture that is there, or a prompt", err)}
		}
	}
	return nil
}

// chosen returns Config.Prompts.
func (s *storyFlags) chosen() []string {
	if slices.Equal(s.prompts, []string{noPreview}) {
		return nil
	}
	return s.prompts
}
