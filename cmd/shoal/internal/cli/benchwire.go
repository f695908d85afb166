package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"shoal/internal/text"
	"shoal/internal/version"
	"shoal/internal/wirebench"
	"shoal/peer"
)

func (a *app) benchWireCommand() *cobra.Command {
	var listen []string
	var asJSON, child bool
	cmd := &cobra.Command{
		Use:   "wire [ADDRESS]",
		Short: "Measure the network between two peers",
		Long: "Measure a connection between two peers: round-trip time, throughput in each\n" +
			"direction and in both at once, CPU cost, and whether packing pays off. Without\n" +
			"an address, both ends run on this machine. With --listen, it prints an address\n" +
			"to measure from another machine, and exits after the measurement.",
		Example: "  shoal bench wire\n" +
			"  shoal bench wire --listen :4001     on one machine; prints an address\n" +
			"  shoal bench wire ADDRESS            on another one",
		Args: func(cmd *cobra.Command, args []string) error { return takes(min(len(args), 1), "")(cmd, args) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&listen, "listen", nil, "wait for the other end at this `address`: host:port or multiaddr")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.BoolVar(&child, "child", false, "with --listen: exit when stdin closes")
	f.MarkHidden("child")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		switch {
		case f.Changed("listen") && len(args) > 0:
			return wrongInput{errors.New("--listen is for the end that does not measure: omit the ADDRESS argument")}
		case f.Changed("listen"):
			return a.benchWireListen(ctx, listen, asJSON, child)
		case len(args) > 0:
			return a.benchWire(ctx, args[0], asJSON)
		}
		return a.benchWireHere(ctx, asJSON)
	}
	return cmd
}

// wireHost returns a host that is configured like a peer in a run.
func (a *app) wireHost(ctx context.Context, listen []string) (*peer.Host, error) {
	return peer.New(ctx, peer.Config{Listen: listen, Version: version.Version, Log: a.log})
}

// wireAddresses is the JSON output of the listening end.
type wireAddresses struct {
	Addresses []string `json:"addresses"`
}

// benchWireListen serves one measurement and returns.
func (a *app) benchWireListen(ctx context.Context, listen []string, asJSON, child bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	h, err := a.wireHost(ctx, listen)
	if err != nil {
		if errors.Is(err, peer.ErrPortInUse) {
			return err
		}
		return wrongInput{fmt.Errorf("--listen: %w", err)}
	}
	defer h.Close()
	s := wirebench.NewServer()
	h.Handle(wirebench.Protocol, func(_ string, c net.Conn) {
		if err := s.Serve(c); err != nil && a.verbose {
			fmt.Fprintln(a.stderr, err)
		}
	})
	if err := a.printWireAddresses(h, asJSON); err != nil {
		return err
	}
	if child {
		go func() { // runs until stdin closes or the process exits
			io.Copy(io.Discard, a.stdin)
			cancel(errInterrupted)
		}()
	}
	select {
	case <-s.Done():
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// printWireAddresses prints the addresses that another machine can dial. It prefers TCP, which peers try first, and
// avoids loopback. The JSON form lists every address.
func (a *app) printWireAddresses(h *peer.Host, asJSON bool) error {
	var all wireAddresses
	for _, addr := range h.Addrs() {
		all.Addresses = append(all.Addresses, peer.JoinAddr(addr, h.Self()))
	}
	if asJSON {
		return json.NewEncoder(a.stdout).Encode(all)
	}
	shown := preferred(all.Addresses,
		func(s string) bool { return strings.Contains(s, "/tcp/") && !strings.Contains(s, "/ws") })
	shown = preferred(shown,
		func(s string) bool { return !strings.HasPrefix(s, "/ip4/127.") && !strings.HasPrefix(s, "/ip6/::1/") })
	var b strings.Builder
	b.WriteString("Waiting for the other end. Run one of these commands on another machine:\n\n")
	for _, addr := range shown {
		fmt.Fprintf(&b, "  shoal bench wire %s\n", addr)
	}
	_, err := io.WriteString(a.stdout, b.String())
	return err
}

// preferred returns the good entries of list, or the whole list if there are none.
func preferred(list []string, good func(string) bool) []string {
	some := slices.DeleteFunc(slices.Clone(list), func(s string) bool { return !good(s) })
	if len(some) == 0 {
		return list
	}
	return some
}

// benchWireHere starts the other end as a child process and measures the connection to it.
func (a *app) benchWireHere(ctx context.Context, asJSON bool) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, "bench", "wire", "--listen", "/ip4/127.0.0.1/tcp/0", "--json", "--child")
	var said bytes.Buffer // read only after the child has exited
	cmd.Stderr = &said
	if a.verbose {
		cmd.Stderr = a.stderr
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	end := sync.OnceValue(func() error {
		stdin.Close()
		return cmd.Wait()
	})
	defer end()
	var other wireAddresses
	if err := json.NewDecoder(stdout).Decode(&other); err != nil {
		err = cmp.Or(end(), err)
		return fmt.Errorf("the process at the other end did not start: %w: %s", err, text.Line(said.String()))
	}
	return a.benchWire(ctx, other.Addresses[0], asJSON) // the child has just one address
}

// benchWire measures the connection to address and prints the result.
func (a *app) benchWire(ctx context.Context, address string, asJSON bool) error {
	addr, id, err := peer.SplitAddr(address)
	if err != nil {
		return wrongInput{err}
	}
	h, err := a.wireHost(ctx, []string{"/ip4/127.0.0.1/tcp/0"}) // this end only dials
	if err != nil {
		return err
	}
	defer h.Close()
	r, err := wirebench.Run(ctx, wirebench.Config{
		Open: func(ctx context.Context) (net.Conn, error) {
			return h.Open(ctx, id, []string{addr}, wirebench.Protocol)
		},
		Connection: func() string { return h.Connection(id) },
	})
	if err != nil {
		return err
	}
	if asJSON {
		return a.printJSON(r)
	}
	return printWire(a.stdout, r)
}

// printWire prints r in tables of at most 80 columns.
func printWire(w io.Writer, r *wirebench.Result) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: round trip %s, behind a bulk transfer %s\n\n",
		r.Connection, micros(r.RoundTrip.Idle), micros(r.RoundTrip.Behind))
	fmt.Fprintf(&b, "%-22s %10s %14s\n", "", "MB/s", "CPU s per GB")
	for _, row := range []struct {
		name string
		rate wirebench.Rate
	}{{"there", r.Put}, {"back", r.Get}, {"both ways at once", r.Both}} {
		fmt.Fprintf(&b, "%-22s %10.1f %14.2f\n", row.name, row.rate.MBS, row.rate.CPUPerGB)
	}
	fmt.Fprintf(&b, "\n%-22s %10s %14s %10s %12s %6s\n",
		"packing", "bytes", "packed bytes", "pack MB/s", "unpack MB/s", "pays")
	for _, c := range r.Packing {
		pays := "no"
		if c.Pays {
			pays = "yes"
		}
		fmt.Fprintf(&b, "%-22s %10d %14.2f %10.0f %12.0f %6s\n", c.Name, c.Width, c.Packed, c.Pack, c.Unpack, pays)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// micros formats a duration that is given in microseconds.
func micros(us float64) string {
	if us < 10_000 {
		return fmt.Sprintf("%.0f us", us)
	}
	return fmt.Sprintf("%.0f ms", us/1000)
}
