package shoal

import "shoal/internal/session"

// SessionConfig gives package shoal_test access to an unexported method.
func SessionConfig(c *Config) *session.Config { return c.copied() }
