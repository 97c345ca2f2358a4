package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

const (
	feedWriteBytes = 32 << 10 // of events that are written at once
	smallDataBytes = 16 << 10 // larger data is encoded only during a turn, which holds memory for it
)

// errFeedEnded means that the caller has gone or is too slow, or that the gateway stops.
var errFeedEnded = errors.New("the feed has ended")

// source is one partition of a feed.
type source struct {
	partition waltz.Partition
	at        tail.Position // everything up to it is sent, in the buffer, or filtered out
	voids     void.Set      // as of when at was last checked; the event void tells of later ones
	tail      *tail.Follower
	restarts  int  // of the tail, when at was last checked
	stuck     bool // the log has transactions after at, but does not send them
}

// feedFormat is what differs between the feed of one partition and the feed of several.
type feedFormat interface {
	// appendID appends the id of an event, from which the sources can be resumed.
	appendID(b []byte, sources []*source) []byte
	// appendMark appends the data of the event mark.
	appendMark(b []byte, sources []*source) []byte
	// appendOpening appends the beginning of a transaction's JSON, up to its first field.
	appendOpening(b []byte, p waltz.Partition) []byte
}

// feed writes partitions as server-sent events. It takes the newest transactions from their tails, and
// keeps nothing but a small buffer while it waits for its caller. For everything else, it takes a [turn].
type feed struct {
	g         *gateway
	caller    string
	selection *selection
	format    feedFormat
	sources   []*source
	wake      chan struct{} // a tail has changed
	stream    *sse.Stream

	written time.Time         // when something was last written
	offline *problem.Problem  // nil unless the caller was told that the feed is cut off
	cutOff  []waltz.Partition // those that offline names
	partial partialEvent
}

// run returns [errFeedEnded], or an error of the log.
func (f *feed) run() error {
	f.addMark()
	for {
		if err := f.flush(); err != nil {
			return err
		}
		if err := f.checkSources(); err != nil {
			return err
		}
		progress, err := f.round()
		if err != nil {
			return err
		}
		if !progress && len(f.stream.Buffer) == 0 {
			f.wait()
		}
	}
}

// round sends a bounded part of each partition that has news. It reports whether there were any.
func (f *feed) round() (progress bool, err error) {
	for _, s := range f.sources {
		if !s.behind() {
			continue
		}
		progress = true
		recent := f.addRecent(s)
		if !recent || len(f.stream.Buffer) >= feedWriteBytes { // a turn may have to wait
			err = f.flush()
		}
		if !recent && err == nil {
			err = f.catchUp(s)
		}
		if err != nil {
			return false, err
		}
	}
	return progress, nil
}

// behind reports whether the source has transactions to send, and the log can be asked for them.
func (s *source) behind() bool {
	state := s.tail.State()
	return s.at.ID < state.Head && state.Trouble == nil
}

// wait returns when a tail has changed, a heartbeat is due, or the feed has ended.
func (f *feed) wait() {
	select {
	case <-f.wake:
	case <-time.After(time.Until(f.written.Add(f.g.o.Heartbeat))):
	case <-f.stream.Context().Done():
	}
}

// addRecent fills the buffer from the tail. It returns false if the next transaction needs a turn.
func (f *feed) addRecent(s *source) bool {
	before := s.at
	unreported := false
fill:
	for recent := s.tail.After(s.at); len(recent) > 0; recent = s.tail.After(s.at) {
		for i := range recent {
			tx := &recent[i]
			wanted := f.selection.wants(f.stream.Context(), tx)
			if wanted && f.isLarge(tx) {
				break fill
			}
			f.announceVoid(s, tx)
			s.at = tail.Position{ID: tx.ID, Stamp: tx.Stamp}
			unreported = !wanted
			if wanted {
				f.addTransaction(s, tx)
			}
			if len(f.stream.Buffer) >= feedWriteBytes {
				break fill
			}
		}
		if s.at.ID-before.ID >= scanMax { // a filter may never fill the buffer
			break
		}
	}
	if unreported {
		f.addMark()
	}
	return s.at != before
}

func (f *feed) isLarge(tx *waltz.Committed) bool {
	return len(tx.Data) > smallDataBytes && f.selection.form != asNone
}

// addTransaction adds the event of the transaction at which s is.
func (f *feed) addTransaction(s *source, tx *waltz.Committed) {
	f.beginTransaction(s, tx)
	f.stream.Buffer = append(appendData(f.stream.Buffer, tx.Data, f.selection.form), transactionEnd...)
}

const transactionEnd = "}\n\n"

// beginTransaction adds the event of the transaction at which s is, up to the fields of its data.
func (f *feed) beginTransaction(s *source, tx *waltz.Committed) {
	b := f.format.appendOpening(f.beginEvent(), s.partition)
	f.stream.Buffer = f.selection.appendFields(f.stream.Context(), b, tx, s.voids)
}

func (f *feed) addMark() {
	f.stream.Buffer = append(f.stream.Buffer, "event: mark\n"...)
	f.stream.Buffer = append(f.format.appendMark(f.beginEvent(), f.sources), "\n\n"...)
}

// beginEvent returns the buffer with the beginning of one more event, up to its data.
func (f *feed) beginEvent() []byte {
	b := f.format.appendID(append(f.stream.Buffer, "id: "...), f.sources)
	return append(b, "\ndata: "...)
}

// flush writes the buffer, or a heartbeat if that is due.
func (f *feed) flush() error {
	if len(f.stream.Buffer) == 0 && !f.partial.begun() && time.Since(f.written) >= f.g.o.Heartbeat {
		f.addHeartbeat()
	}
	silent := len(f.stream.Buffer) == 0
	if !f.stream.Flush() {
		return errFeedEnded
	}
	if !silent {
		f.written = time.Now()
	}
	return nil
}

func (f *feed) addHeartbeat() {
	if f.offline != nil {
		f.stream.Offline(f.offline)
	} else {
		f.addMark()
	}
}

// checkSources tells the caller if other partitions are cut off than before. It returns an error if the
// feed can't continue.
func (f *feed) checkSources() error {
	ctx := f.stream.Context()
	var cutOff []waltz.Partition
	var trouble error
	for _, s := range f.sources {
		switch state := s.tail.State(); {
		case errors.Is(state.Trouble, waltz.ErrClosed), errors.Is(state.Trouble, waltz.ErrDenied):
			return state.Trouble
		case state.Trouble != nil:
			cutOff = append(cutOff, s.partition)
			trouble = state.Trouble
		case state.Restarts != s.restarts:
			s.restarts = state.Restarts
			if err := f.locate(ctx, s, fromPosition); err != nil {
				return err
			}
		case s.stuck && s.at.ID < state.Head:
			cutOff = append(cutOff, s.partition)
			trouble = errors.New("the log does not send the next transactions")
		}
	}
	if trouble != nil {
		if err := f.g.identity.check(ctx); err != nil {
			return err
		}
	}
	f.reportCutOff(cutOff, trouble)
	return nil
}

func (f *feed) reportCutOff(partitions []waltz.Partition, why error) {
	if slices.Equal(partitions, f.cutOff) {
		return
	}
	f.cutOff = partitions
	if why == nil {
		f.offline = nil
		f.stream.Online()
		return
	}
	f.offline = problem.Unavailable("the feed is cut off from the log, and continues when that is back: %v", why).With("partitions", partitions)
	f.stream.Offline(f.offline)
}

// end tells the caller why the feed has ended, unless it should just come back.
func (f *feed) end(ctx context.Context, err error) {
	if errors.Is(err, errFeedEnded) {
		f.stream.Close(nil)
		return
	}
	why := f.g.explain(ctx, err)
	if !f.partial.begun() {
		f.stream.Flush() // the transactions before the error
	}
	f.stream.Close(why)
}
