package archive

import (
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// LocalWriter is what an archiver tells the server in the same process. The zero
// value is undecided. Its methods may be called concurrently.
type LocalWriter struct {
	Board    retry.Board // has the archiver's failing jobs
	Guest    bool        // the process is a short command, which never decides
	conflict atomic.Pointer[string]
}

// Decide says why the log must not write its archive. An empty conflict means that it is the writer.
func (w *LocalWriter) Decide(conflict string) { w.conflict.Store(&conflict) }

// Reset makes the writer undecided.
func (w *LocalWriter) Reset() { w.conflict.Store(nil) }

// LocalStore is a store as a server gets it whose log writes the archive itself.
type LocalStore struct {
	objectstore.Store
	Writer *LocalWriter
}

// WriterState is the state of a [LocalWriter]. With the zero value, the log may be trimmed.
type WriterState struct {
	// Undecided says that the log has not yet found out whether it is the archive's writer.
	Undecided bool `json:"undecided,omitempty"`
	// Conflict says why it is not: the archive has another writer or history.
	Conflict string          `json:"conflict,omitempty"`
	Failures []retry.Failure `json:"failures,omitempty"`
}

// WriterStateOf returns the zero value unless s is a [LocalStore].
func WriterStateOf(s objectstore.Store) WriterState {
	local, ok := s.(LocalStore)
	if !ok {
		return WriterState{}
	}
	conflict := local.Writer.conflict.Load()
	state := WriterState{Undecided: conflict == nil, Failures: local.Writer.Board.Failures()}
	if conflict != nil {
		state.Conflict = *conflict
	}
	return state
}
