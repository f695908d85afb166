package status_test

import (
	"encoding/json"
	"fmt"
	"log"

	"shoal/status"
)

// A monitoring tool can decode the output of `shoal status --json`, which is shortened here.
func Example() {
	const output = `{
		"version": 1, "name": "digits", "step": 120, "steps": 450,
		"survives": 0, "redundancy": 0, "wanted": 1, "voters": 3,
		"members": [{"rank": 0}, {"rank": 1}, {"rank": 2, "to_fill": 12}]
	}`
	var s status.Status
	if err := json.Unmarshal([]byte(output), &s); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s is at step %d of %d on %d peers\n", s.Name, s.Step, s.Steps, s.InView())
	fmt.Println("it survives", s.Survival())
	// Output:
	// digits is at step 120 of 450 on 3 peers
	// it survives no death: backups are being made, 12 ranges to go
}
