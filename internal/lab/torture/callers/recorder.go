// Package callers has clients that use a log as applications do, and write down everything that
// they see. Package history checks these recordings. The end-to-end tests and waltz torture run
// the callers in processes that may be killed at any moment.
package callers

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/waltz"
)

// Recorder writes the recording of one process. It writes each line to the file at once, so the
// recording survives SIGKILL. Its methods may be called concurrently.
type Recorder struct {
	file      *os.File
	progress  io.Writer // gets a line after every [Every] transactions
	committed atomic.Int64
}

// Every is the number of committed transactions after which a [Recorder] tells its progress.
const Every = 50

// NewRecorder opens a file for a recording. What is in the file already stays. After every
// [Every] transactions that were committed, the recorder writes the line "committed N" to progress.
func NewRecorder(path string, progress io.Writer) (*Recorder, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open recording: %w", err)
	}
	return &Recorder{file: f, progress: progress}, nil
}

// Close closes the file.
func (r *Recorder) Close() error { return r.file.Close() }

// Write records a line.
func (r *Recorder) Write(l history.Line) error {
	text, err := l.Encode()
	if err != nil {
		return err
	}
	_, err = r.file.Write(text)
	return err
}

// Begin records an append before it is made.
func (r *Recorder) Begin(o history.Op) error {
	o.Invoked = Now()
	return r.Write(history.Line{Begin: &o})
}

// End records the answer to an append. id and err are what the client returned.
func (r *Recorder) End(name string, id waltz.ID, err error) error {
	end := history.End{Name: name, Returned: Now()}
	end.Outcome, end.ID = Outcome(id, err)
	if end.Outcome == history.Unknown {
		return nil // the call stays without an end, because its transaction may still be committed
	}
	if err := r.Write(history.Line{End: &end}); err != nil {
		return err
	}
	if end.Outcome != history.Committed {
		return nil
	}
	n := r.committed.Add(1)
	if n%Every == 0 {
		_, err = fmt.Fprintln(r.progress, "committed", n)
		return err
	}
	return nil
}

// Outcome returns the history's outcome and ID for an answer of the client (I8).
func Outcome(id waltz.ID, err error) (history.Outcome, txn.ID) {
	if err == nil {
		return history.Committed, id
	}
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		return history.Conflict, conflict.TransactionID
	}
	if stale, is := errors.AsType[*waltz.StaleError](err); is {
		return history.Stale, stale.Floor
	}
	if _, is := errors.AsType[*waltz.UnknownError](err); is {
		return history.Unknown, 0
	}
	return history.Refused, 0
}

// Entry returns the history's entry for a committed transaction.
func Entry(c *waltz.Committed) history.Entry {
	return history.Entry{
		ID: c.ID, Header: c.Header, Time: txn.TimestampOf(c.Time), Key: c.Key, Data: c.Data, Skipped: c.Skipped,
	}
}

// Hashes returns locks as the history and the servers know them.
func Hashes(locks []waltz.Lock) []txn.Lock {
	out := make([]txn.Lock, len(locks))
	for i, l := range locks {
		out[i] = txn.Lock{Hash: txn.HashLock(string(l.Name), l.ID), Mode: l.Mode}
	}
	return out
}
