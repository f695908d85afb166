package report_test

import (
	"encoding/json"
	"fmt"
	"log"

	"shoal/report"
)

// Read a report.json and print each peer's traffic.
func Example() {
	text := `{"steps": 2, "loss": [2.3, 1.9], "peers": [{"rank": 0, "bytes_sent": 3145728}]}`
	var r report.Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		log.Fatal(err)
	}
	fmt.Println("losses:", r.Loss)
	for _, p := range r.Peers {
		fmt.Printf("rank %d sent %s\n", p.Rank, report.Bytes(p.BytesSent))
	}
	// Output:
	// losses: [2.3 1.9]
	// rank 0 sent 3.00 MiB
}
