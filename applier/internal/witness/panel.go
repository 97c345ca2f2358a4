package witness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Panel has the latest witnesses of an instance. Its methods may be called concurrently.
type Panel struct {
	View
	// Report gets each mistake. subject is the same if it is found again.
	Report func(subject, text string)
	// InTest makes a witness of every decision. Otherwise [Panel.Run] asks for a sample.
	InTest bool

	wanted atomic.Bool  // Run waits for a witness
	spent  atomic.Int64 // the time in the database since Run has last rested
	wake   chan struct{}

	checking sync.Mutex           // held during a check, which others skip
	seen     map[string]time.Time // the queries whose first proof waits for a second one; checking guards it

	mu  sync.Mutex
	all []*Witness

	uses [1024]atomic.Pointer[use] // of recent locks, by their hashes
}

const (
	// The limits of the witnesses in a test and in production.
	testWitnessesMax, witnessesMax = 32, 8
	// restFactor is how many times longer a panel rests than it has used the database.
	restFactor = 50
	restMin    = 100 * time.Millisecond
	// workMax limits the taking of a witness, and one check.
	workMax = 2 * time.Second
	// confirmMax is how long a first proof in production waits for a second one.
	confirmMax = time.Hour
)

// NewPanel returns a panel without witnesses.
func NewPanel(v View, report func(subject, text string), inTest bool) *Panel {
	p := &Panel{View: v, Report: report, InTest: inTest, wake: make(chan struct{}, 1), seen: map[string]time.Time{}}
	p.wanted.Store(true)
	return p
}

// Sample returns the witness of a decision that is about to be appended, or nil.
func (p *Panel) Sample(ctx context.Context, d Decision) *Witness {
	if len(d.Queries) == 0 || !p.InTest && (!p.wanted.Load() || !p.wanted.Swap(false)) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, workMax)
	defer cancel()
	defer p.charge(time.Now())
	return p.Take(ctx, d)
}

func (p *Panel) charge(began time.Time) {
	p.spent.Add(int64(time.Since(began)))
	p.Wake()
}

// Wake tells Run that a transaction was committed.
func (p *Panel) Wake() { parallel.Wake(p.wake) }

// Add adds the witness of a committed decision, in the place of the oldest one.
func (p *Panel) Add(w *Witness) {
	most := witnessesMax
	if p.InTest {
		most = testWitnessesMax
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	same := func(other *Witness) bool {
		return slices.Equal(other.Locks, w.Locks) && slices.EqualFunc(other.Queries, w.Queries, Query.equal)
	}
	if !slices.ContainsFunc(p.all, same) {
		p.all = append(p.all[max(0, len(p.all)+1-most):], w)
	}
}

// IsEmpty reports whether there is no witness.
func (p *Panel) IsEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.all) == 0
}

// Run checks the witnesses after commits, and rests in between, until ctx ends.
func (p *Panel) Run(ctx context.Context) {
	for !p.InTest {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		if retry.Sleep(ctx, max(restMin, restFactor*time.Duration(p.spent.Swap(0)))) != nil {
			return
		}

		began := time.Now()
		p.Examine(ctx)
		p.spent.Add(int64(time.Since(began)))
		p.wanted.Store(true)
	}
}

// Examine checks the witnesses, unless another call is doing that.
func (p *Panel) Examine(ctx context.Context) {
	if p.IsEmpty() || !p.checking.TryLock() {
		return
	}
	defer p.checking.Unlock()
	ctx, cancel := context.WithTimeout(ctx, workMax)
	defer cancel()

	p.mu.Lock()
	checked := slices.Clone(p.all)
	p.mu.Unlock()
	remaining, proofs := p.Check(ctx, checked)

	p.mu.Lock()
	p.all = append(remaining, slices.DeleteFunc(p.all, func(w *Witness) bool { return slices.Contains(checked, w) })...)
	p.mu.Unlock()
	if len(proofs) > 0 && !p.isMigrating(ctx) {
		p.report(proofs)
	}
}

// report reports proofs. In production, a migration may have changed the rows while transactions were applied. So a
// query needs a proof in two checks.
func (p *Panel) report(proofs []Proof) {
	now := time.Now()
	for _, proof := range proofs {
		subject := p.Show(proof.Query)
		first, seen := p.seen[subject]
		if p.InTest || seen && first != now && now.Sub(first) < confirmMax {
			p.Report(subject, proof.Text)
		}
		p.seen[subject] = now
	}
}

// isMigrating reports whether a [migrations.Program] is running.
func (p *Panel) isMigrating(ctx context.Context) bool {
	conn := sqltable.Standard(p.Pool)
	if readable, _ := sqlcatalog.On(conn, p.Dialect).Readable(ctx, migrations.LockTable); !readable {
		return false
	}
	owners, err := sqltable.Strings(ctx, conn, 1, "SELECT owner FROM "+migrations.LockTable+" WHERE owner <> ''")
	return err != nil || len(owners) > 0
}

// use is a decision that has taken a lock.
type use struct {
	lock      waltz.LockID
	partition waltz.Partition
	queries   []Query
}

// ComparePartitions reports a lock that a recent decision has taken in another partition, after the same query.
func (p *Panel) ComparePartitions(d Decision) {
	for _, lock := range d.Locks {
		other := p.uses[lock.Hash()%uint64(len(p.uses))].Swap(&use{lock, d.Partition, d.Queries})
		if other == nil || other.lock != lock || other.partition == d.Partition {
			continue
		}

		i := slices.IndexFunc(d.Queries, func(q Query) bool { return slices.ContainsFunc(other.queries, q.equal) })
		if i < 0 {
			continue
		}
		const text = "The lock %q guards nothing, because decisions in the partitions %d and %d have taken it with the same ID, after the same query %s. " +
			"A lock works only within one partition: choose Work.Partition by the thing that it guards."
		p.Report("lock "+string(lock.Name), fmt.Sprintf(text, lock.Name, other.partition, d.Partition, p.Show(d.Queries[i].Text)))
	}
}
