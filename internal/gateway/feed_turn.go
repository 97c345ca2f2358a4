package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/share"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

const (
	turnsBytesMax   = 64 << 20  // of all turns, unless the log takes very large transactions
	turnBufferBytes = 256 << 10 // of a turn's subscription
	// A turn that others wait for ends after turnBytes or turnTime, or when its caller has taken
	// nothing for stallTime.
	turnBytes = 2 << 20
	turnTime  = 250 * time.Millisecond
	stallTime = 100 * time.Millisecond
)

// turnWeight returns about how much memory a subscription takes: the window of its stream, and three
// messages, which are being sent, in the buffer, and waiting for it.
func turnWeight(l waltz.Limits) int64 { return 2<<20 + 3*max(l.DataBytesMax, 1<<20) }

// encodedWeight returns the most bytes that data takes as JSON, where a zero is \u0000.
func encodedWeight(data []byte) int64 { return 6 * int64(len(data)) }

// partialEvent is a large transaction of which only a part is in the buffer or sent. Nothing else may
// be written before its end.
type partialEvent struct {
	tail.Position
	sent int // bytes of its data's JSON
}

func (p partialEvent) begun() bool { return p.sent > 0 }

// turn is a time in which a feed holds a part of the gateway's memory, to send old or large transactions
// of one partition.
//
// A caller that stops reading must not keep that memory from others. So a turn can end at any write,
// even within an event. The next turn reads that transaction again, and skips the bytes that were sent.
type turn struct {
	f      *feed
	source *source
	began  time.Time
	bytes  int // of the transactions that were looked at

	hold         *share.Hold // nil when the turn has ended
	subscription *waltz.Subscription
	pending      []waltz.Committed
	pendingEnd   tail.Position // after pending, and after those that the server has left out
	committed    waltz.ID      // the turn is done there
	large        []byte        // the JSON of the data of pending[0], if that is sent in parts
}

// catchUp takes a turn, and more until the last event is complete.
func (f *feed) catchUp(s *source) error {
	for {
		t := &turn{f: f, source: s, hold: f.g.turns.Hold(f.caller)}
		err := t.run()
		t.end()
		if err != nil || !f.partial.begun() {
			return err
		}
		if trouble := s.tail.State().Trouble; trouble != nil {
			return trouble
		}
	}
}

func (t *turn) run() error {
	if ok, err := t.grow(0); !ok {
		return err
	}
	t.began = time.Now()
	if err := t.open(); err != nil {
		return err
	}
	for t.hold != nil {
		var ok bool
		var err error
		switch {
		case t.source.at.ID < t.pendingEnd.ID:
			ok, err = t.fill()
		case t.source.at.ID < t.committed:
			ok, err = t.receive()
		}
		if !ok {
			return err
		}
		if err := t.flush(); err != nil {
			return err
		}
		if !t.f.partial.begun() && (t.bytes >= turnBytes || time.Since(t.began) >= turnTime) && t.awaited() {
			return nil
		}
	}
	return nil
}

// grow waits until the turn holds its own weight and more. It returns false if a heartbeat is due before.
func (t *turn) grow(more int64) (bool, error) {
	weight := turnWeight(t.f.g.client.Limits()) + more
	if t.hold.TryGrow(weight) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(t.f.stream.Context(), t.f.g.o.Heartbeat)
	defer cancel()
	if t.hold.Grow(ctx, weight) == nil {
		return true, nil
	}
	t.end()
	return false, t.f.flush()
}

// open takes the next transactions from the tail if it has them, and otherwise subscribes.
func (t *turn) open() (err error) {
	s, selection := t.source, t.f.selection
	if t.pending = s.tail.After(s.at); len(t.pending) > 0 {
		last := &t.pending[len(t.pending)-1]
		t.pendingEnd = tail.Position{ID: last.ID, Stamp: last.Stamp}
		t.committed = last.ID
		return nil
	}
	t.pendingEnd = s.at
	t.committed = s.at.ID + 1
	o := waltz.SubscribeOptions{Partition: s.partition, From: s.at.ID + 1, Stamp: s.at.Stamp, BufferBytes: turnBufferBytes}
	if selection.form == asNone {
		o.Headers = []waltz.Header{void.Header}
		o.OmitNone = true
	} else if selection.headers != nil {
		o.Headers = append([]waltz.Header{void.Header}, selection.headers...)
	}
	t.subscription, err = t.f.g.client.Subscribe(t.f.stream.Context(), o)
	return err
}

// receive waits for the next batch, and begins to send it. It returns false if the turn should end.
func (t *turn) receive() (bool, error) {
	f := t.f
	for {
		ctx, cancel := context.WithTimeout(f.stream.Context(), min(f.g.o.Probe, f.g.o.Heartbeat))
		batch, err := t.subscription.Next(ctx, 0)
		cancel()
		switch {
		case err == nil:
			t.pending = batch.Transactions
			t.pendingEnd = tail.Position{ID: batch.HighWaterMark, Stamp: batch.Stamp}
			t.committed = batch.Committed
			if err := t.unstick(); err != nil {
				return false, err
			}
			return t.fill()
		case f.stream.Context().Err() != nil:
			return false, errFeedEnded
		case !errors.Is(err, context.DeadlineExceeded):
			return false, err
		}
		if ok, err := t.endureSilence(); !ok {
			return false, err
		}
	}
}

// unstick tells the caller that the log sends again, if it was told otherwise.
func (t *turn) unstick() error {
	stuck := t.source.stuck
	t.source.stuck = false
	if !stuck || t.f.partial.begun() {
		return nil
	}
	return t.f.checkSources()
}

// endureSilence keeps the caller informed while the log sends nothing. It returns false if the turn
// should end. An archive may need long for its first answer, so a new turn does not yield at once.
func (t *turn) endureSilence() (bool, error) {
	f, s := t.f, t.source
	s.stuck = s.stuck || t.bytes == 0 && time.Since(t.began) >= f.g.o.Timeout
	if f.partial.begun() {
		if s.stuck {
			return false, errFeedEnded // there is no way to say so within an event
		}
		return s.behind(), nil
	}
	if err := f.checkSources(); err != nil {
		return false, err
	}
	if !s.behind() || (s.stuck || t.bytes > 0) && t.awaited() {
		return false, nil
	}
	err := t.flush()
	return err == nil && t.hold != nil, err
}

// fill moves pending transactions into the buffer until that is full. It returns false if the turn should end.
func (t *turn) fill() (bool, error) {
	f, s := t.f, t.source
	reported := s.at
	for len(t.pending) > 0 {
		if len(f.stream.Buffer) >= feedWriteBytes {
			return true, nil
		}
		tx := &t.pending[0]
		position := tail.Position{ID: tx.ID, Stamp: tx.Stamp}
		if !f.partial.begun() {
			f.announceVoid(s, tx)
		}
		switch {
		case f.partial.begun() && tx.ID < f.partial.ID:
		case f.partial.begun() && position != f.partial.Position:
			return false, errFeedEnded // the log has lost the transaction: the caller resumes before it
		case !f.partial.begun() && !f.selection.wants(f.stream.Context(), tx):
		case f.isLarge(tx):
			if ok, err := t.addPart(tx); !ok || f.partial.begun() {
				return ok, err
			}
			reported = position
		default:
			s.at = position
			f.addTransaction(s, tx)
			reported = position
		}
		s.at = position
		t.bytes += tail.Weight(tx)
		t.pending = t.pending[1:]
	}
	s.at = t.pendingEnd
	if s.at.ID != reported.ID && !f.partial.begun() {
		f.addMark()
	}
	return true, nil
}

// addPart adds the next part of a large transaction to the buffer.
func (t *turn) addPart(tx *waltz.Committed) (bool, error) {
	f, s := t.f, t.source
	if t.large == nil {
		if ok, err := t.grow(encodedWeight(tx.Data)); !ok {
			return false, err
		}
		t.large = append(appendData(make([]byte, 0, len(tx.Data)+64), tx.Data, f.selection.form), transactionEnd...)
	}
	if !f.partial.begun() {
		before := s.at
		s.at = tail.Position{ID: tx.ID, Stamp: tx.Stamp} // for the event's id
		f.partial.Position = s.at
		f.beginTransaction(s, tx)
		s.at = before
	}
	part := t.large[f.partial.sent:]
	if len(part) > feedWriteBytes+len(transactionEnd) {
		part = part[:feedWriteBytes]
	}
	f.stream.Buffer = append(f.stream.Buffer, part...)
	f.partial.sent += len(part)
	if f.partial.sent == len(t.large) {
		f.partial = partialEvent{}
		t.large = nil
	}
	return true, nil
}

// awaited reports whether another feed waits for memory, or another partition of this feed has news.
func (t *turn) awaited() bool {
	return t.f.g.turns.Waiting() > 0 || slices.ContainsFunc(t.f.sources, func(s *source) bool { return s != t.source && s.behind() })
}

// flush writes the buffer. If the caller stalls while others wait for memory, the turn ends meanwhile.
func (t *turn) flush() error {
	written, watched := make(chan struct{}), make(chan struct{})
	watcher := time.AfterFunc(stallTime, func() {
		defer close(watched)
		for t.f.g.turns.Waiting() == 0 {
			select {
			case <-written:
				return
			case <-time.After(stallTime):
			}
		}
		t.end()
	})
	err := t.f.flush()
	close(written)
	if !watcher.Stop() {
		<-watched
	}
	return err
}

// end gives up all memory of the turn. It may be called again.
func (t *turn) end() {
	if t.subscription != nil {
		_ = t.subscription.Close() // it never fails
	}
	if t.hold != nil {
		t.hold.Release()
	}
	t.hold, t.subscription, t.pending, t.large = nil, nil, nil, nil
}
