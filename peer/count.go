package peer

import "context"

type countKey struct{}

// Counting returns a context for New whose Host calls received with the size of each read from a stream. It works
// through shoal.Run too. The callback must be fast, and may be called from any goroutine.
func Counting(ctx context.Context, received func(bytes int)) context.Context {
	return context.WithValue(ctx, countKey{}, received)
}
