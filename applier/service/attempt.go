package service

import "context"

// Attempt says what is known about the earlier calls of an [Effect] for the same cause.
type Attempt struct {
	// Number counts this instance's attempts, from 1. It begins again when another instance takes
	// over, and when an operator retries the task.
	Number int
	// MayHaveRun is false if no instance has begun this call before. It is true after any earlier
	// attempt, and for the tasks that were open at a takeover or a restore: the log does not
	// record which of them had begun. It can't tell of calls whose cause a restore has lost.
	MayHaveRun bool
}

type attemptKey struct{}

// AttemptOf returns the attempt of an [Effect] from the context of its call. For any other context,
// it returns the zero Attempt.
func AttemptOf(ctx context.Context) Attempt {
	a, _ := ctx.Value(attemptKey{}).(Attempt)
	return a
}

func withAttempt(ctx context.Context, a Attempt) context.Context {
	return context.WithValue(ctx, attemptKey{}, a)
}
