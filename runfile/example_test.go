package runfile_test

import (
	"fmt"
	"log"

	"shoal/runfile"
)

// Missing keys get defaults that suit the rest of the file.
func ExampleParse() {
	run, err := runfile.Parse([]byte("data: {source: text, path: my.txt}"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(run.Model.Type, run.Model.Vocab)
	// Output: gpt 256
}

// Overriding the number of steps also shortens a warmup that no longer fits.
func ExampleDraft() {
	draft := runfile.Read([]byte("train: {steps: 1000, warmup: 100}"))
	draft.Set("train.steps", 10)
	run, err := draft.Run()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(run.Train.Steps, run.Train.Warmup)
	// Output: 10 10
}

func ExampleRun_Validate() {
	run := runfile.Default()
	run.Model.Heads = 5
	fmt.Println(run.Validate())
	// Output: model.heads: 5 does not divide model.dim, 64
}
