package shoal_test

import (
	"context"
	"fmt"
	"log"
	"sync"

	"shoal"
)

// Two peers train a tiny vision transformer. Usually each peer is a process on its own machine. The state hash is the
// same for any number of peers.
func ExampleRun() {
	run, err := shoal.ParseRunFile([]byte(`
model: {type: vit, dim: 16, depth: 2, heads: 2}
data: {source: digits, samples: 100, eval: 20}
train: {steps: 10, batch: 16, microbatch: 4, warmup: 2}
`))
	if err != nil {
		log.Fatal(err)
	}
	ctx, listen := context.Background(), []string{"127.0.0.1:0"}

	// The second peer needs only the link.
	var second sync.WaitGroup
	join := func(link string) {
		second.Go(func() {
			if _, err := shoal.Run(ctx, shoal.Config{Link: link, Listen: listen}); err != nil {
				log.Fatal(err)
			}
		})
	}

	result, err := shoal.Run(ctx, shoal.Config{RunFile: &run, Peers: 2, Listen: listen, OnLink: join})
	if err != nil {
		log.Fatal(err)
	}
	second.Wait()
	fmt.Printf("%d peers, %d steps, state hash %.16s\n", len(result.Peers), result.Steps, result.StateHash)
	// Output: 2 peers, 10 steps, state hash ae198ce81064f700
}
