package relay

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// The pause between the starts of two round trips is a sixth of the time since the last packet, within these limits.
const (
	pauseMin       = 500 * time.Microsecond
	pausePromptMax = 12 * time.Millisecond
	pauseMax       = 200 * time.Millisecond
	// answerTime is when most answers have come. From then on, each pause doubles.
	answerTime = 30 * time.Millisecond
)

const (
	exchangeMax = 10 * time.Second
	// flushMax is how long Close waits for the database.
	flushMax = time.Second
)

// poll exchanges packets until ctx ends, and then once more.
func (e *Endpoint) poll(ctx context.Context) {
	defer e.flush()
	job := retry.Job{
		Name: "reach the other processes of the log through its database", Logger: e.options.Logger,
		Pauses: retry.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond},
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var active time.Time
	for ctx.Err() == nil {
		began := time.Now()
		busy, err := e.exchange(ctx, exchangeMax)
		if errors.Is(err, errRestarted) {
			e.options.Restarted()
		}
		if err != nil {
			_ = job.Wait(ctx, err)
			continue
		}
		job.Reset()
		if busy {
			active = time.Now()
		}
		next := began.Add(e.pauseAfter(time.Since(active)))
		timer.Reset(time.Until(next))
		select {
		case <-ctx.Done():
		case <-e.wake:
			runtime.Gosched() // an answer and its feed are written at about the same time, and should share a statement
		case <-timer.C:
		}
	}
}

func (e *Endpoint) pauseAfter(idle time.Duration) time.Duration {
	pause := max(idle/6, pauseMin)
	if idle > answerTime {
		pause += min(idle-answerTime, pauseMax)
	}
	if e.prompt.Load() {
		return min(pause, pausePromptMax)
	}
	return min(pause, pauseMax)
}

func (e *Endpoint) flush() {
	e.mu.Lock()
	e.stopped = true
	e.closeAllLocked()
	e.mu.Unlock()
	_, _ = e.exchange(context.Background(), flushMax) // otherwise the peers notice later
}

// exchange sends and receives once, and reports whether there were packets. After an error, nobody knows which packets
// were lost, so it closes all connections.
func (e *Endpoint) exchange(ctx context.Context, timeout time.Duration) (busy bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, established := e.takeOutbox()
	in, err := e.table.exchange(ctx, out)
	for i := 0; err == nil && i < len(in); i++ {
		err = e.deliver(in[i].sender, in[i].packets)
	}
	if err == nil {
		return len(out)+len(in) > 0, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closeAllLocked()
	for _, key := range established {
		e.closed[key] = true
	}
	return false, err
}

// takeOutbox returns all that waits to be sent, and the established connections that this closes.
func (e *Endpoint) takeOutbox() (out map[string][]byte, established []connKey) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, wasEstablished := range e.closed {
		e.queueLocked(key.peer, packet{kind: kindClose, conn: key.id})
		if wasEstablished {
			established = append(established, key)
		}
	}
	clear(e.closed)
	out, e.outbox = e.outbox, map[string][]byte{}
	e.outboxBytes = 0
	e.room.Broadcast()
	select {
	case <-e.wake:
	default:
	}
	return out, established
}

// sweep deletes the rows for processes that have ended. Its pauses are random, so that short-lived processes do their share.
func (e *Endpoint) sweep(ctx context.Context) {
	for retry.Sleep(ctx, rand.N(2*abandonedAfter)) == nil {
		if e.prompt.Load() { // so that not every instance scans the table
			_ = deleteAbandoned(ctx, e.db) // poll reports trouble with the table
		}
	}
}
