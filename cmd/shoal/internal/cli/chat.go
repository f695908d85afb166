package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"shoal"
	"shoal/internal/text"
)

// answerTokens is the default limit on the length of an answer, in tokens.
const answerTokens = 512

// maxPrompt limits a line of input, in bytes.
const maxPrompt = 4 << 20

func (a *app) chatCommand() *cobra.Command {
	c := conversation{app: a, sampling: shoal.Sampling{Tokens: answerTokens, Seed: 1}}
	var system string
	paths := modelPaths{onlyComputes: true}
	cmd := &cobra.Command{
		Use:        "chat MODEL",
		SuggestFor: []string{"ask", "talk", "prompt"},
		Short:      "Chat with a language model",
		Long: "Chat with a language model. MODEL is a run's --out folder, a folder or name from\n" +
			"Hugging Face, or an adapter, whose base is then looked for.\n" +
			"Without --prompt, each line that you type or pipe in is a message. /clear\n" +
			"starts a new chat and /exit ends it. A model without a chat template continues\n" +
			"each line instead of answering it.",
		Example: "  shoal chat tuned/\n" +
			"  shoal chat tuned/ --prompt 'What is a shoal?'\n" +
			"  shoal chat HuggingFaceTB/SmolLM2-135M-Instruct\n" +
			"  shoal chat smol/ --adapter tuned/\n" +
			"  shoal chat tuned/ --no-history < questions.txt",
		Args: takes(1, "the folder of a model"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.open(paths, cmd.Flags()); err != nil {
				return err
			}
			defer c.model.Close()
			if system != "" && !c.chats {
				return wrongInput{fmt.Errorf("--system: %s has no chat template, so leave this out", args[0])}
			}
			if cmd.Flags().Changed("system") {
				c.system = system
			}
			if cmd.Flags().Changed("prompt") {
				return c.reply(cmd.Context(), c.sampling.Prompt)
			}
			return c.loop(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.sampling.Prompt, "prompt", "", "answer this message and exit")
	f.StringVar(&system, "system", "", "system text (default: the one that the training chats shared)")
	f.BoolVar(&c.noHistory, "no-history", false, "start a new chat for each line")
	samplingFlags(f, &c.sampling)
	computeFlags(f, &paths.cfg)
	paths.addAdapterFlag(cmd)
	return cmd
}

// promptLoop lets the user try a model until the input ends.
func (a *app) promptLoop(ctx context.Context, paths modelPaths) error {
	c := conversation{app: a, sampling: shoal.Sampling{Tokens: answerTokens}}
	if err := c.open(paths, nil); err != nil {
		return err
	}
	defer c.model.Close()
	if !c.chats { // a small model repeats itself if it always picks the likeliest token
		var err error
		if c.sampling, err = c.advised(c.model, defaultSampling, nil); err != nil {
			return err
		}
	}
	return c.loop(ctx)
}

// A conversation prints a model's replies on stdout, and everything else on stderr.
type conversation struct {
	*app
	model     *shoal.Trained
	chats     bool // whether lines are chat messages; if false, they are texts to continue
	sampling  shoal.Sampling
	system    string
	noHistory bool
	history   []shoal.Message // without the system prompt
}

func (c *conversation) open(paths modelPaths, flags *pflag.FlagSet) (err error) {
	if err := c.sampling.Check(); err != nil {
		return err
	}
	if c.model, err = paths.open(); err != nil {
		return err
	}
	c.system = c.model.System()
	if c.chats, err = c.model.Chats(); err == nil && !c.model.Continues() {
		err = errors.New("only a language model with its tokenizer.json can write text")
	}
	if err == nil {
		c.sampling, err = c.advised(c.model, c.sampling, flags)
	}
	if err != nil {
		c.model.Close()
		return wrongInput{fmt.Errorf("%s: %w", cmp.Or(paths.dir, paths.adapter), err)}
	}
	return nil
}

// loop replies to each line of the input.
func (c *conversation) loop(ctx context.Context) error {
	typed := isTerminal(c.stdin)
	input, hints := c.stdin, c.stderr
	if !typed {
		input, hints = transform.NewReader(input, unicode.BOMOverride(transform.Nop)), io.Discard
	}
	lines := bufio.NewScanner(input)
	lines.Buffer(nil, maxPrompt)
	c.greet(hints)
	for {
		fmt.Fprint(hints, "\n> ")
		line, err := nextLine(ctx, lines)
		switch word := strings.TrimSpace(line); {
		case err == io.EOF || word == "/exit" || typed && slices.Contains([]string{"exit", "quit", "/bye"}, word):
			fmt.Fprintln(hints)
			return nil
		case word == "/clear":
			c.history = nil
		case word != "":
			err = c.reply(ctx, line)
		}
		if _, refused := errors.AsType[*shoal.ConfigError](err); refused && typed { // the user can try another line
			fmt.Fprintln(hints, text.Line(err.Error()))
		} else if err != nil {
			return err
		}
	}
}

func (c *conversation) greet(w io.Writer) {
	if !c.chats {
		fmt.Fprintln(w, "Type the start of a text, and the model continues it. /exit quits.")
		return
	}
	fmt.Fprintln(w, "Type a message. /clear starts a new chat, and /exit quits.")
	if c.system != "" {
		fmt.Fprintln(w, "System text:", text.Line(c.system))
	}
}

// nextLine returns io.EOF after the last line. A read can't be interrupted, so it is abandoned when ctx ends.
func nextLine(ctx context.Context, lines *bufio.Scanner) (string, error) {
	scanned := make(chan bool, 1)
	go func() { scanned <- lines.Scan() }()
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case ok := <-scanned:
		if ok {
			return lines.Text(), nil
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return "", wrongInput{fmt.Errorf("a line of the input has more than %d MiB: shorten it", maxPrompt>>20)}
	}
	return "", cmp.Or(lines.Err(), io.EOF)
}

func (c *conversation) reply(ctx context.Context, line string) error {
	s, out := c.sampling, Printable(c.stdout)
	s.Prompt = line
	c.sampling.Seed++ // so that asking again can give another reply
	if !c.chats {
		return endLine(out, c.model.Sample(ctx, out, s))
	}
	var messages []shoal.Message
	if c.system != "" {
		messages = []shoal.Message{{Role: "system", Content: c.system}}
	}
	answer, err := c.model.Chat(ctx, out, append(messages, c.history...), s)
	if err := endLine(out, err); err != nil {
		return err
	}
	if answer.Dropped > 0 {
		fmt.Fprintf(c.stderr, "(the chat got too long for the model, so its %d oldest messages were dropped)\n",
			answer.Dropped)
	}
	if !answer.Complete {
		fmt.Fprintf(c.stderr, "(the answer was cut off by --tokens %d or by the model's context length)\n", s.Tokens)
	}
	if !c.noHistory {
		c.history = append(c.history[answer.Dropped:],
			shoal.Message{Role: "user", Content: line}, shoal.Message{Role: "assistant", Content: answer.Text})
	}
	return nil
}
