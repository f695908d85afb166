package main

import (
	"shoal"
	"shoal/report"
)

// command is a message from the page, or from the script that started this program.
type command struct {
	// Type is join, settings, pause, resume, leave or visible. A testnet also uses child and input.
	Type string `json:"type"`

	Link    string `json:"link"`
	Name    string `json:"name"`    // what the others see this device as
	Cores   int    `json:"cores"`   // cores to compute with; 0 means all
	Memory  int64  `json:"memory"`  // bytes to offer; 0 means the browser's figure, up to 2 GiB
	Visible bool   `json:"visible"` // whether the page is visible; pieces are only sent then

	Points []string `json:"points"` // where a child waits, see testnet.NewChild
	Slow   float64  `json:"slow"`   // same as shoal.Config.Slow
	Text   string   `json:"text"`   // input for the child; empty at the end of the input
}

// The states of a volunteer.
const (
	connecting   = "connecting"
	waiting      = "waiting"
	computing    = "computing"
	paused       = "paused"
	leaving      = "leaving"
	left         = "left"
	refused      = "refused"
	reconnecting = "reconnecting"
	done         = "done"
	failed       = "failed"
)

// The messages to the page. Each has its type's name in Type.
type (
	stateMessage struct {
		Type   string `json:"type"` // "state", or "ready" once
		State  string `json:"state,omitempty"`
		Reason string `json:"reason,omitempty"`
	}
	selfMessage struct {
		Type      string `json:"type"`
		Peer      string `json:"peer"`
		Backend   string `json:"backend"`
		Workers   int    `json:"workers"`
		Shared    bool   `json:"shared"` // whether they share memory
		Transport string `json:"transport"`
	}
	progressMessage struct {
		Type      string        `json:"type"`
		Step      int           `json:"step"`
		Steps     int           `json:"steps"`
		Loss      report.Number `json:"loss"`
		Samples   int64         `json:"samples"`
		ElapsedMS int64         `json:"elapsedMs"`
		Peers     int           `json:"peers"`
	}
	statusMessage struct {
		Type   string       `json:"type"`
		Status shoal.Status `json:"status"`
	}
	piecesMessage struct {
		Type string   `json:"type"`
		List [][2]any `json:"list"` // kind of event, unit
	}
	usageMessage struct {
		Type    string  `json:"type"`
		Memory  int64   `json:"memory"`  // bytes in use
		Cores   float64 `json:"cores"`   // average number of busy cores since the last usage message
		Program int64   `json:"program"` // bytes of Go's own memory
		Samples int64   `json:"samples"` // samples computed here in committed steps, since "self"

		Sent     int64 `json:"sent"` // bytes on all connections, since the program began
		Received int64 `json:"received"`

		Download [2]int64 `json:"download,omitzero"` // how much of a long download is done, and of how much
	}
	textMessage struct {
		Type string `json:"type"` // "notice", or a child's "output" or "log"
		Text string `json:"text"`
	}
	reportMessage struct {
		Type   string        `json:"type"`
		Report *shoal.Report `json:"report"`
	}
)
