package session

import (
	"encoding/json"
	"testing"
	"time"

	"shoal/fsdp"
	"shoal/report"
	"shoal/swarm/member"
	"shoal/swarm/wire"
)

// The rows of MaxPeers peers with full timelines fit in the log entry that ends a run.
func TestRowsFit(t *testing.T) {
	events := make([]fsdp.Event, fsdp.MaxEvents)
	for i := range events {
		events[i] = fsdp.Event{Kind: fsdp.TraceBackward, Unit: 1000,
			Start: 99999*time.Second + 123456789, End: 99999*time.Second + 987654321}
	}
	row, err := json.Marshal(report.Peer{Timeline: report.NewTimeline(events)})
	if err != nil {
		t.Fatal(err)
	}
	if all := member.MaxMembers * len(row); all > wire.MaxPayload/2 {
		t.Errorf("%d rows of %d bytes, an entry may have %d", member.MaxMembers, len(row), wire.MaxPayload)
	}
}
