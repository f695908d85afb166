// Command build builds the program with the browser's peer in it, and needs only Go:
//
//	go -C scripts run ./build
//
// It compresses the peer into wasm/web/dist, which all later builds of the program embed.
package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"

	"github.com/andybalholm/brotli"

	"shoal/internal/buildwasm"
)

// mostBytes limits the download size of the peer, compressed with brotli.
const mostBytes = 5_500_000

// Quick compression gives a larger file: 5.71 MB instead of 4.85 MB.
const (
	quickQuality = 6
	quickSize    = 117 // percent of the size at best quality
)

// window is log2 of the largest brotli window that browsers accept.
const window = 24

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "build:", err)
		os.Exit(1)
	}
}

func run() error {
	onlyPeer := flag.Bool("peer", false, "build only the browser's peer")
	best := flag.Bool("best", false, "for releases: compress in minutes instead of seconds, about 15% smaller")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	root, err := buildwasm.Source(ctx)
	if err != nil {
		return err
	}
	os.Setenv("GOGC", cmp.Or(os.Getenv("GOGC"), "400")) // the compiler is quicker with fewer garbage collections
	fmt.Println("building the browser's peer; the first time, that takes a minute or two")
	if err := buildPeer(ctx, root, *best); err != nil || *onlyPeer {
		return err
	}
	fmt.Println("building the program")
	cmd := exec.CommandContext(ctx, "go", "build", "./cmd/shoal") // without -o, Go adds .exe where that is needed
	cmd.Dir, cmd.Stderr = root, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go build ./cmd/shoal: %w", err)
	}
	fmt.Println("shoal is in", root)
	return nil
}

func buildPeer(ctx context.Context, root string, best bool) error {
	const out = "wasm/web/dist"
	quality, most := quickQuality, mostBytes*quickSize/100
	if best {
		quality, most = brotli.BestCompression, mostBytes
	}
	br := buildwasm.Packer{Ending: ".br", Level: quality, Pack: func(data []byte) ([]byte, error) {
		var b bytes.Buffer
		w := brotli.NewWriterOptions(&b, brotli.WriterOptions{Quality: quality, LGWin: window})
		_, err := w.Write(data)
		if err == nil {
			err = w.Close()
		}
		return b.Bytes(), err
	}}
	size, packed, err := buildwasm.Build(ctx, filepath.Join(root, out), br, buildwasm.Gzip(gzip.BestCompression))
	if err != nil {
		return err
	}
	fmt.Printf("%s: the browser's peer, %.1f MB, brotli %.2f MB, gzip %.2f MB\n",
		out, mega(size), mega(packed[".br"]), mega(packed[".gz"]))
	if packed[".br"] > most {
		return fmt.Errorf("the browser peer exceeds the download limit of %.1f MB with brotli", mega(most))
	}
	return nil
}

func mega(n int) float64 { return float64(n) / 1e6 }
