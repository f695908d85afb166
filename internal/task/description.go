package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/runfile"
)

// description is what a joining peer fetches before it is admitted. Its JSON fields are part of the protocol.
type description struct {
	RunFile string         `json:"run_file"`       // without local paths
	Model   string         `json:"model"`          // fingerprint of the task
	Data    *data.Identity `json:"data,omitempty"` // the files that the run trains on
	Resume  *ResumePoint   `json:"resume,omitempty"`
	Kept    bool           `json:"kept,omitempty"` // see Task.Kept
	FirstID string         `json:"first_run_id,omitempty"`
	RunID   string         `json:"run_id"`
	Start   string         `json:"start"`

	SaveEvery time.Duration `json:"save_every,omitempty"`
	Gathering bool          `json:"gathering,omitempty"`

	Parent *sharedParent  `json:"parent,omitempty"`
	Base   *data.Identity `json:"base,omitempty"` // the parent's weights, converted for a LoRA run
}

// sharedParent describes the model that the run starts from.
type sharedParent struct {
	data.Parent
	Served data.Identity `json:"served"` // the files that can be fetched; a resumed run may lack the weights
}

// Describe encodes what other peers need to build the same task. from is the checkpoint that the run resumes from, or
// nil.
func (t *Task) Describe(from *ResumePoint) ([]byte, error) {
	run := t.Run.WithoutPaths()
	var parent *sharedParent
	if t.Origin != nil {
		parent = &sharedParent{*t.Origin, t.ParentChunks.Manifest().Identity}
	}
	var base *data.Identity
	if m := t.Base.Manifest(); m != nil {
		base = &m.Identity
	}
	return json.Marshal(description{RunFile: string(runfile.Marshal(run)), Model: t.Fingerprint, Data: t.Identity(),
		Parent: parent, Resume: from, Kept: t.Kept, FirstID: t.FirstID, SaveEvery: t.SaveEvery, Gathering: t.Gathering,
		RunID: t.RunID, Start: t.Start, Base: base})
}

// ParseDescription builds the task that Describe encoded. A program with its own model must arrive at the same
// fingerprint. fetch, if it isn't nil, gets the files that aren't on this machine.
func ParseDescription(ctx context.Context, b []byte, in Inputs, fetch Fetch) (*Task, error) {
	var d description
	if err := json.Unmarshal(b, &d); err != nil {
		return nil, fmt.Errorf("the run's description is not readable (another version of shoal?): %w", err)
	}
	run, err := runfile.Parse([]byte(d.RunFile))
	if err != nil {
		return nil, fmt.Errorf("the run's description is not readable (another version of shoal?): %w", err)
	}
	run = run.WithoutPaths() // another peer must not choose which local files are opened
	in.Original, in.joined, in.Fetch = d.Data, &d, fetch
	t, err := New(ctx, run, in)
	if err != nil {
		return nil, err
	}
	if id := t.Identity(); id != nil && d.Data != nil {
		if differs := d.Data.Compare(*id); differs != "" {
			where := t.files
			t.Close()
			return nil, fmt.Errorf("the local files differ from the run's: %s (%s): %s to fetch them",
				differs, where, setting.OmitFiles)
		}
	}
	if t.Fingerprint != d.Model {
		t.Close()
		return nil, errors.New("this program builds a different model or data set than the peer that started the run: " +
			"use the same program and version")
	}
	t.Resume, t.Kept, t.FirstID, t.SaveEvery = d.Resume, d.Kept, d.FirstID, d.SaveEvery
	t.Gathering, t.RunID, t.Start = d.Gathering, text.Line(d.RunID), d.Start
	return t, nil
}

// NameOf returns the name in a run's description, or "the run" if it can't be read.
func NameOf(b []byte) string {
	var d description
	if json.Unmarshal(b, &d) == nil {
		if run, err := runfile.Parse([]byte(d.RunFile)); err == nil && run.Name != "" {
			return run.Name
		}
	}
	return "the run"
}

// StartOf returns Task.Start from a run's description, or "" if it can't be read.
func StartOf(b []byte) string {
	var d description
	if json.Unmarshal(b, &d) != nil {
		return ""
	}
	return d.Start
}

// ResumePoint identifies the checkpoint that a run resumes from. Its JSON fields are part of the protocol.
type ResumePoint struct {
	Position fsdp.Position `json:"position"`
}

// ResumeOf returns the resume point in a run's description, or nil if the run starts from scratch.
func ResumeOf(run []byte) (*ResumePoint, error) {
	var d struct {
		Resume *ResumePoint `json:"resume"`
	}
	if err := json.Unmarshal(run, &d); err != nil {
		return nil, fmt.Errorf("the run's description is not readable: %w", err)
	}
	return d.Resume, nil
}
