package cli

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"shoal/internal/cache"
	"shoal/internal/text"
	"shoal/report"
)

func (a *app) cacheCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "cache",
		SuggestFor: []string{"clean", "prune"},
		Short:      "List or clear the tokens, bases and downloads that are kept",
		Long: "List what Shoal keeps so that the next start is quick: tokens, converted bases,\n" +
			"and files fetched from other peers. Above " + report.Bytes(cache.Limit) + ", what has gone unused for\n" +
			"longest is removed.",
		Example: "  shoal cache\n" +
			"  shoal cache clear",
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return onlyCommands(cmd, args)
			}
			return a.withCache(cmd, listCache)
		},
	}
	cmd.PersistentFlags().String("cache", "",
		"`folder` that other commands were given as --cache (default: the usual one)")
	cmd.AddCommand(&cobra.Command{
		Use:        "clear",
		SuggestFor: []string{"clean", "prune", "purge", "rm", "delete"},
		Short:      "Remove all that no process is using",
		Long: "Remove all from the cache that no process is using. Checkpoints and keys stay.\n" +
			"A peer that has fetched a run's files needs another peer to get them again.",
		Example: "  shoal cache clear",
		Args:    takes(0, ""),
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.withCache(cmd, clearCache) },
	})
	return cmd
}

// cached adds --cache to a command that finds the cache in its context.
func cached(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String("cache", "", cacheUsage)
	return cmd
}

// withCache prints what f writes about the command's cache.
func (a *app) withCache(cmd *cobra.Command, f func(*cache.Cache, *bytes.Buffer) error) error {
	c := cache.Of(cmd.Context())
	if c == nil {
		return wrongInput{errors.New("there is no cache: give its folder as --cache DIR")}
	}
	if info, err := os.Stat(c.Folder()); cmd.Flags().Changed("cache") && (err != nil || !info.IsDir()) {
		return wrongInput{fmt.Errorf("--cache: %s is not a folder: leave the flag out for the usual one", c.Folder())}
	}
	var b bytes.Buffer
	err := f(c, &b)
	_, failed := a.stdout.Write(b.Bytes())
	return errors.Join(err, failed)
}

func listCache(c *cache.Cache, b *bytes.Buffer) error {
	list, total := c.List(), int64(0)
	if len(list) > 0 {
		w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "what\t    size\tlast used")
		for _, it := range slices.Backward(list) {
			used := it.Used.Format("2006-01-02 15:04")
			if it.InUse {
				used = "in use"
			} else if it.Used.IsZero() {
				used = "never"
			}
			fmt.Fprintf(w, "%s\t%8s\t%s\n", text.Line(it.Label), report.Bytes(it.Size), used)
			total += it.Size
		}
		w.Flush()
		fmt.Fprintln(b)
	}
	fmt.Fprintf(b, "total       %s of at most %s\n", report.Bytes(total), report.Bytes(cache.Limit))
	fmt.Fprintf(b, "folder      %s\n", text.Line(c.Folder()))
	return nil
}

func clearCache(c *cache.Cache, b *bytes.Buffer) error {
	freed, kept, err := c.Clear()
	fmt.Fprintf(b, "removed     %s from %s\n", report.Bytes(freed), text.Line(c.Folder()))
	for _, it := range kept {
		fmt.Fprintf(b, "kept        %s (%s): in use\n", text.Line(it.Label), report.Bytes(it.Size))
	}
	if err != nil {
		return fmt.Errorf("clear the cache: %w: remove that file yourself", err)
	}
	return nil
}
