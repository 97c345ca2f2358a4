package retry

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// Failure describes a [Job] that keeps failing. Heartbeats store it as JSON.
type Failure struct {
	Job      string    `json:"job"`
	Error    string    `json:"error"` // of the last attempt
	Attempts int       `json:"attempts"`
	Since    time.Time `json:"since"`
}

// Board lists the failing jobs of one instance, sink, capturer or backup. The zero value is ready to use,
// and its methods may be called concurrently.
type Board struct {
	mu      sync.Mutex
	failing map[*Job]entry
}

type entry struct {
	Failure
	expiry time.Time
}

type boardKey struct{}

// WithBoard returns a context whose jobs report to b.
func WithBoard(ctx context.Context, b *Board) context.Context {
	return context.WithValue(ctx, boardKey{}, b)
}

// boardOf returns the board of a context, or one that nobody reads.
func boardOf(ctx context.Context) *Board {
	if b, ok := ctx.Value(boardKey{}).(*Board); ok {
		return b
	}
	return new(Board)
}

// Failures returns the persistent failures, the oldest first.
func (b *Board) Failures() []Failure {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []Failure
	for _, f := range b.failing {
		if time.Since(f.Since) >= persistentAfter && time.Now().Before(f.expiry) {
			all = append(all, f.Failure)
		}
	}
	slices.SortFunc(all, func(a, b Failure) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Job, b.Job)) })
	return all
}

func (b *Board) set(j *Job, f Failure, expiry time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failing == nil {
		b.failing = map[*Job]entry{}
	}
	b.failing[j] = entry{f, expiry}
}

func (b *Board) remove(j *Job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.failing, j)
}
