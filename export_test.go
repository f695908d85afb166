package shoal

import (
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/session"
)

// These functions give the tests in package shoal_test access to unexported fields.

func HooksOf(c *Config) *session.Hooks              { return &c.hooks }
func SessionConfig(c *Config) *session.Config       { return c.copied() }
func MeasureFor(c *PlanConfig, d time.Duration)     { c.measureFor = d }
func ManifestOf(c *Checkpoint) *checkpoint.Manifest { return c.entry.Manifest }
func StateHashOf(t *Trained) string                 { return t.model.Config.StateHash }
