package partition

import (
	"sync"

	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// doubter handles attempts whose high-water mark is beyond the end of the log. Refusing
// them is final, so it first makes sure that the log really ends there. Another server
// may have taken over without this one knowing, and may have committed what the client
// has seen. In that case, or if nobody can tell, the client has to send the attempt again
// (I8).
//
// The doubter runs beside the owner and handles all waiting attempts at once.
type doubter struct {
	p *Partition

	mu      sync.Mutex
	waiting []doubt
	stopped bool
	busy    bool
	running sync.WaitGroup
}

// doubt is an attempt that waits to be refused.
type doubt struct {
	from    Answerer
	seq     uint64
	why     *wire.Error // the refusal if the log really ends there
	session Session     // whose log is too short for the mark; a later session may have a longer one
}

// add queues an attempt, or refuses it if too many wait (I9).
func (d *doubter) add(one doubt) *wire.Error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped || len(d.waiting) >= d.p.o.SearchAttemptsMax {
		return wire.Refuse(wire.Unavailable, "partition %d is busy finding out where its log ends: send it again later", d.p.o.Partition)
	}
	d.waiting = append(d.waiting, one)
	if !d.busy {
		d.busy = true
		d.running.Go(d.run)
	}
	return nil
}

func (d *doubter) take() []doubt {
	d.mu.Lock()
	defer d.mu.Unlock()
	got := d.waiting
	d.waiting = nil
	d.busy = len(got) > 0
	return got
}

func (d *doubter) run() {
	for batch := d.take(); len(batch) > 0; batch = d.take() {
		var session Session
		var err error
		for i := range batch {
			if batch[i].session != session {
				session = batch[i].session
				err = d.p.confirm(d.p.ctx, session)
			}
			why := batch[i].why
			if err != nil {
				why = refusal(d.p.o.Partition, err)
			}
			d.p.counters.refused(why.Reason, 1)
			batch[i].from.Refused(batch[i].seq, *why)
		}
	}
}

// stop ends the partition's context and waits until all attempts are answered.
func (d *doubter) stop() {
	d.mu.Lock()
	d.stopped = true
	d.mu.Unlock()
	d.p.cancel()
	d.running.Wait()
}
