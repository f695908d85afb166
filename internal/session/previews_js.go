package session

// openPreviews does nothing: a tab only shows previews, so its download needs no tokenizer.
func (s *session) openPreviews() error { return nil }
