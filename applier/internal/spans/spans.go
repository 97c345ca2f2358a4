// Package spans is where package applier/service meets package applier/tracing, so that a service links
// OpenTelemetry only if it asks for it. Nothing here has room for a key, for data, or for the text of an error.
package spans

import (
	"context"
	"net/http"

	"github.com/waltz-log/waltz/waltz"
)

// Tracer holds a Recorder, and shows applications nothing of it.
type Tracer struct{ recorder Recorder }

// Wrap returns a Tracer with a recorder.
func Wrap(r Recorder) Tracer { return Tracer{r} }

// Unwrap returns the recorder of a Tracer, or nil.
func Unwrap(t Tracer) Recorder { return t.recorder }

// Recorder starts spans. The context that it returns has the new one. The Span is nil if it is not recorded.
type Recorder interface {
	Start(ctx context.Context, s Start) (context.Context, Span)
}

// Span is a span that is recorded.
type Span interface {
	// Carried returns what a transaction must carry, if readers are to continue the trace.
	Carried() (_ waltz.TraceContext, sampled bool)
	// Into returns a context in which this span is the parent of new ones.
	Into(ctx context.Context) context.Context
	// End ends the span.
	End(e End)
}

// Operation is the first word of a span's name.
type Operation string

// The operations.
const (
	Decide  Operation = "decide"
	Attempt Operation = "attempt"
	Append  Operation = "append"
	Apply   Operation = "apply"
	React   Operation = "react"
)

// Start is what is known when a span starts.
type Start struct {
	Operation Operation
	Service   string
	Name      string           // of the route, the method, the kind or the reaction; may be ""
	Kind      string           // of the transaction that is appended, applied or reacted to
	Attempt   int              // from 1; 0: it does not count any
	Request   *http.Request    // that asks for a decision; may be nil
	Cause     *waltz.Committed // that is applied or reacted to
}

// End is what is known when a span ends.
type End struct {
	Outcome     string // one of a few words
	Failed      bool   // the outcome is an error, and not an answer
	Partition   waltz.Partition
	ID          waltz.ID // of the transaction, or waltz.None
	Winner      waltz.ID // that an append has lost to, if Outcome is Conflict
	AlreadyDone bool
}

// Conflict is the outcome of an append that has lost to another transaction.
const Conflict = "conflict"
