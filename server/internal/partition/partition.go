package partition

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// Partition is a partition that this server owns. Use New to make one. All methods may be
// called concurrently.
type Partition struct {
	o        Options
	created  time.Time
	inbox    *inbox
	wake     chan struct{} // readable when the owner has something to do
	session  atomic.Pointer[sessionRef]
	start    atomic.Int64 // the local start, as last seen
	counters counters

	reserving reserving

	refreshing *semaphore.Weighted // guards snapshot, also while the next one is read
	snapshot   snapshot            // only with Options.Follow

	ctx         context.Context // ends when the partition gives up what is still in flight
	cancel      context.CancelFunc
	closing     chan struct{}   // closed by Close and Release
	gone        *wire.Error     // what clients are told from then on; set before closing is closed
	openCtx     context.Context // ends at the same time, so that no new session opens
	stopOpening context.CancelFunc
	once        sync.Once
	done        chan struct{} // closed when the owner and all its goroutines have ended

	closed  atomic.Pointer[closure] // why it is not open; nil if it is open, or if no attempt to open it has failed
	stalled atomic.Bool             // whether the session is stalled, since storages are full
}

// sessionRef is the open session, for readers.
type sessionRef struct{ Session }

// New makes a partition and starts to open it.
func New(o Options) *Partition {
	wake := make(chan struct{}, 1)
	p := &Partition{
		o:       o,
		created: o.Now(),
		inbox:   newInbox(o.InboxBytesMax, wake, wire.Refuse(wire.NotOpen, "partition %d is being opened", o.Partition)),
		wake:    wake,
		closing: make(chan struct{}),
		done:    make(chan struct{}),
	}
	p.refreshing = semaphore.NewWeighted(1)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.openCtx, p.stopOpening = context.WithCancel(p.ctx)
	go p.own()
	return p
}

// Submit hands a group to the owner. Every attempt in it is answered through the group's
// Answerer. Submit waits while the inbox is full. If ctx ends first, it returns an error,
// and the attempts get no answer. In any case it makes sure that the group's Owner is
// released.
func (p *Partition) Submit(ctx context.Context, g Group) error {
	why, err := p.inbox.put(ctx, g)
	if err != nil {
		g.release()
		return err
	}
	if why != nil {
		p.counters.refused(why.Reason, len(g.Attempts))
		g.refuse(*why)
		g.release()
	}
	return nil
}

// HighWaterMark returns the last committed ID. It includes everything that was committed
// before the call, even by another server. So it asks the storages whether another
// session has taken over.
func (p *Partition) HighWaterMark(ctx context.Context) (txn.ID, error) {
	h, err := p.LatestPrefix(ctx)
	if err != nil {
		return txn.None, err
	}
	return h.high, nil
}

// Committed returns the last ID that this server knows to be committed. If another server
// has taken over, more may be committed.
func (p *Partition) Committed() (txn.ID, error) {
	hwm, open := p.o.Tail.Committed()
	if !open {
		return txn.None, p.notOpen()
	}
	return hwm, nil
}

// Confirm returns nil if this server knows everything that was committed before the call.
// Without that, an answer about the end of the log may be wrong (I8). Errors are
// *wire.Error, or the context's.
func (p *Partition) Confirm(ctx context.Context) error {
	s := p.session.Load()
	if s == nil {
		return p.notOpen()
	}
	return p.confirm(ctx, s)
}

func (p *Partition) confirm(ctx context.Context, s Session) error {
	err := s.Confirm(ctx)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return wire.Refuse(wire.Unavailable, "partition %d: %v", p.o.Partition, err)
}

// Read returns committed records like [Session.Read], also below the local start. Errors are
// *wire.Error, or the context's.
func (p *Partition) Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	s := p.session.Load()
	if s == nil {
		return nil, p.notOpen()
	}
	frame, err := s.Read(ctx, first, last, bytesMax)
	if err == nil {
		return frame, nil
	}
	// A trim may have overtaken the read. Then it does not matter how the storages have failed.
	start, _ := trimmedTo(err)
	if start = max(start, s.Start()); first < start {
		return p.readCold(ctx, s, start, first, last, bytesMax)
	}
	return nil, p.readError(ctx, err)
}

// At returns the first committed transaction with timestamp t or later. If there is none,
// it returns the high-water mark + 1.
func (p *Partition) At(ctx context.Context, t txn.Timestamp) (txn.ID, error) {
	s := p.session.Load()
	if s == nil {
		return txn.None, p.notOpen()
	}
	if err := p.confirm(ctx, s); err != nil { // it must be the session that answers: a newer one may know more
		return txn.None, err
	}
	id, err := s.At(ctx, t)
	if err != nil {
		return txn.None, p.readError(ctx, err)
	}
	if start := s.Start(); start > 0 && id <= start { // storages know nothing before it
		return p.atCold(ctx, s, t, start)
	}
	hwm, _ := p.o.Tail.Committed()
	return min(id, hwm+1), nil
}

// readError turns an error of a session into a refusal.
func (p *Partition) readError(ctx context.Context, err error) error {
	if _, ok := wire.ReasonOf(err); ok {
		return err
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case record.IsCorrupt(err):
		return wire.Refuse(wire.Corrupt, "read partition %d: %v", p.o.Partition, err)
	}
	return wire.Refuse(wire.Unavailable, "read partition %d: %v", p.o.Partition, err)
}

// notOpen returns the refusal that tells clients why there is no session.
func (p *Partition) notOpen() error { return p.whyNot().refusal(p.o.Partition) }

func (p *Partition) whyNot() *closure {
	if p.isClosing() {
		return &closure{err: p.gone, final: p.gone}
	}
	if c := p.closed.Load(); c != nil {
		return c
	}
	return &closure{err: wire.ErrOpening}
}

// Ready returns nil if the partition is open. Otherwise it returns why not. The error is
// a *[DamagedError] if damage keeps the partition closed.
func (p *Partition) Ready() error {
	if p.session.Load() != nil {
		return nil
	}
	return p.whyNot().cause(p.o.Partition)
}

// Close closes the partition, because the server stops. It refuses new attempts, waits until
// those in flight are committed, and ends the session. If ctx or the session ends first, the
// rest is refused as unavailable. It may still be committed. Then subscriptions end, too.
//
// Close and Release may be called more than once, and only the first call says why the
// partition closes. Each call returns when everything has ended.
func (p *Partition) Close(ctx context.Context) error {
	return p.end(ctx, wire.Refuse(wire.ShuttingDown, "partition %d is being closed here", p.o.Partition))
}

// Release is Close, but it sends the clients to another server.
func (p *Partition) Release(ctx context.Context) error {
	return p.end(ctx, wire.Refuse(wire.NotOwner, "partition %d", p.o.Partition))
}

func (p *Partition) end(ctx context.Context, why *wire.Error) error {
	p.once.Do(func() {
		p.gone = why
		p.inbox.end(why)
		close(p.closing)
		p.stopOpening()
	})
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
	}
	p.cancel()
	<-p.done
	return fmt.Errorf("close partition %d: %w: what was in flight may be committed or not", p.o.Partition, ctx.Err())
}

func (p *Partition) isClosing() bool { return parallel.Closed(p.closing) }

// own is the owner goroutine. It opens sessions and serves them until the partition is
// closed.
func (p *Partition) own() {
	defer close(p.done)
	defer p.cancel()
	defer func() { p.o.Tail.Refuse(p.gone) }()
	if p.o.Follow != nil {
		p.follow()
		return
	}
	o := newOwner(p)
	defer func() {
		o.giveUp("partition %d was closed here before the transaction was committed: send it again", p.o.Partition)
	}()
	defer o.searcher.stop()
	defer o.doubter.stop()
	defer o.dropKeys()
	if p.o.Ahead != nil {
		o.rememberAhead(p.openCtx)
	}
	pauses := retry.Backoff{Min: p.o.ReopenFirst, Max: p.o.ReopenMax}
	said, openMax := saying{}, time.Duration(0)
	for !p.isClosing() {
		opened := p.o.Now()
		err := o.openWithin(p.openCtx, openMax)
		openMax = 0
		why := &closure{damaged: record.IsCorrupt(err)}
		if err == nil {
			said, err = saying{}, o.serve()
		}
		if p.isClosing() {
			return
		}
		if errors.Is(err, errSwitch) {
			openMax = switchOpenMax
			continue
		}
		why.err = err
		p.shut(why)
		if p.o.Now().Sub(opened) > p.o.ReopenMax { // the session lasted for a while
			pauses.Reset()
		}
		said = p.report(why, said)
		pause := pauses.Next()
		if why.damaged {
			pause = p.o.ReopenDamaged
		}
		if !p.pause(pause) {
			return
		}
	}
}

// shut tells everyone who waits why there is no session.
func (p *Partition) shut(why *closure) {
	p.closed.Store(why)
	if !why.damaged {
		p.keepOut(refusal(p.o.Partition, why.err))
		return
	}
	refusal := why.refusal(p.o.Partition)
	p.keepOut(refusal)
	p.o.Tail.Refuse(refusal)
}

// saying is what was logged since a session was last open. The zero value means that
// nothing was logged.
type saying struct {
	damaged bool
	why     string // the last reason other than damage
	at      time.Time
}

// sayEvery is the shortest time between two log lines with different reasons. During an
// outage the reason changes often, since each time another storage may fail first.
const sayEvery = time.Minute

// report logs why there is no session. It logs nothing if the same reason was logged
// last, or another one a moment ago. Damage is logged at once and only once, though each
// try has a slightly different error.
func (p *Partition) report(why *closure, said saying) saying {
	if why.damaged {
		if !said.damaged {
			p.o.Logger.Error("partition stays closed: its storages are damaged", "partition", p.o.Partition, "error", why.err)
		}
		said.damaged = true
		return said
	}
	now, says := p.o.Now(), why.err.Error()
	if says == said.why || said.why != "" && now.Sub(said.at) < sayEvery {
		return said
	}
	p.o.Logger.Warn("no store session, trying to open one", "partition", p.o.Partition, "error", why.err)
	said.why, said.at = says, now
	return said
}

// pause waits for a random time between d/2 and d, since many partitions lose their
// session at the same moment. It returns false if the partition is being closed.
func (p *Partition) pause(d time.Duration) bool {
	t := time.NewTimer(d/2 + rand.N(d/2+1))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.closing:
		return false
	}
}

var errClosing = errors.New("partition is being closed")
