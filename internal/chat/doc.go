// Package chat turns chats into the tokens that a model sees, using the model's Jinja chat template.
//
// A Parser reads a chat in any of the common JSON forms. Template.Samples tokenizes it for training and marks the
// assistant's tokens, and Template.Prompt tokenizes it for generation. The tokens depend on nothing but the chat and
// the model's files.
package chat
