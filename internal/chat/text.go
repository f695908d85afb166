package chat

// PromptText returns the text after which the model writes its answer to messages.
func (t *Template) PromptText(messages []Message) (string, error) {
	return t.render(&Record{Messages: messages}, messages, true)
}
