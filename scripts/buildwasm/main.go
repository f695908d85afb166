// Command buildwasm builds the browser peer and compresses it into wasm/web/dist, which later builds of the program
// embed. `make wasm` runs it from the repository root.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"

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
		fmt.Fprintln(os.Stderr, "buildwasm:", err)
		os.Exit(1)
	}
}

func run() error {
	out := flag.String("out", "wasm/web/dist", "`folder` for the peer")
	quick := flag.Bool("quick", false, "for tests: compress in seconds instead of minutes, about 17% larger")
	flag.Parse()
	quality, most := brotli.BestCompression, mostBytes
	if *quick {
		quality, most = quickQuality, mostBytes*quickSize/100
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	br := buildwasm.Packer{Ending: ".br", Pack: func(data []byte) ([]byte, error) {
		var b bytes.Buffer
		w := brotli.NewWriterOptions(&b, brotli.WriterOptions{Quality: quality, LGWin: window})
		_, err := w.Write(data)
		if err == nil {
			err = w.Close()
		}
		return b.Bytes(), err
	}}
	size, packed, err := buildwasm.Build(ctx, *out, br, buildwasm.Gzip(gzip.BestCompression))
	if err != nil {
		return err
	}
	fmt.Printf("%s: the browser's peer, %.1f MB, brotli %.2f MB, gzip %.2f MB\n",
		*out, mega(size), mega(packed[".br"]), mega(packed[".gz"]))
	if packed[".br"] > most {
		return fmt.Errorf("the browser peer exceeds the download limit of %.1f MB with brotli", mega(most))
	}
	return nil
}

func mega(n int) float64 { return float64(n) / 1e6 }
