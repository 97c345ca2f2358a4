package backup

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/retry"
)

const (
	checkName = archive.CheckName
	// saveEvery is how often a running check stores its place.
	saveEvery = time.Minute
	// findingsMax bounds the list of damage. The next check finds the rest.
	findingsMax = 1000
	// requestBytes is what a small object or pack costs a check at least, against its rate.
	requestBytes = 64 << 10
)

// checker reads all packs and the small objects after the last checkpoint, again and again, and
// repairs what it finds.
type checker struct {
	*upkeep

	mu    sync.Mutex
	noted []*DamageError // by other jobs

	// Only step uses these.
	state      *checkState // nil until it is loaded
	changed    bool        // the findings have changed since the state was stored
	savedAt    time.Time
	listenedAt time.Time
	heard      map[string]bool // the servers' findings that were examined
	lost       hole.List       // the losses that an operator has accepted

	// Only sweep uses these.
	sweepAt   time.Time
	sweepRest time.Duration
}

// note hands damage to the checker.
func (c *checker) note(d *DamageError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.noted) < findingsMax {
		c.noted = append(c.noted, d)
	}
}

// found notes damage, unless the whole backup is away: that says nothing about the object.
func (c *checker) found(ctx context.Context, d *DamageError) error {
	err := c.checkPresent(ctx)
	if err == nil {
		c.note(d)
	}
	return err
}

// unrepaired returns damage that is known, or nil. No job may be running.
func (c *checker) unrepaired() error {
	for _, d := range c.noted {
		if !findingOf(d).Within(c.lost) {
			return d
		}
	}
	if c.state == nil || len(c.state.Damage) == 0 {
		return nil
	}
	return c.state.Damage[0].asError(c.store)
}

// step repairs what is known, and does a check if one is due.
func (c *checker) step(ctx context.Context) error {
	if c.base.Load() == nil { // everything is about to be packed from the log
		return nil
	}
	if err := c.load(ctx); err != nil {
		return err
	}
	if err := c.repairAll(ctx); err != nil {
		return err
	}
	age := c.now().Sub(c.state.Began)
	if c.Follow && c.state.At == nil && (age >= c.CheckEvery || age < -ClockSlack) {
		c.begin()
	}
	if c.state.At == nil || !c.Follow && !c.Check {
		return nil
	}
	err := c.check(ctx)
	if ctx.Err() != nil { // the next process continues here
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout/4)
		defer cancel()
		return errors.Join(err, c.save(ctx))
	}
	return err
}

func (c *checker) begin() {
	c.state.Began = c.now().UTC()
	c.state.At = &checkPlace{}
	c.tell()
}

func (c *checker) load(ctx context.Context) error {
	if c.state != nil {
		return nil
	}
	var err error
	if c.state, err = loadCheck(ctx, c.store, c.manifest.Partitions); err != nil {
		return err
	}
	if c.Check {
		c.begin()
	}
	c.tell()
	return nil
}

func (c *checker) save(ctx context.Context) error {
	// Some stores take only one write a second to a name.
	if wait := time.Until(c.savedAt.Add(c.tick())); wait > 0 {
		if retry.Sleep(ctx, wait) != nil {
			return ctx.Err()
		}
	}
	err := c.state.save(ctx, c.store)
	if err == nil {
		c.changed = false
		c.savedAt = time.Now()
	}
	return err
}

// tell updates the monitor.
func (c *checker) tell() {
	c.Monitor.update(func(s *Status) { s.Damaged = int64(len(c.state.Damage)) })
	if c.state.Ended.IsZero() {
		c.Monitor.checked(c.state.Began)
	} else {
		c.Monitor.checked(c.state.Ended)
	}
}

// check continues the running check to its end.
func (c *checker) check(ctx context.Context) error {
	at := c.state.At
	first := c.chainEnd().ownFirst()
	for ; int(at.Partition) < len(first); at.Partition++ {
		p := at.Partition
		for k, err := range packsOf(ctx, c.archive, c.end.Load().Holes, p, max(at.ID, first[p]), c.base.Load().Ends[p].Last) {
			if err == nil {
				err = verifyPack(ctx, c.archive, k)
			}
			if err := c.passed(ctx, k.Bytes, err); err != nil {
				return err
			}
			at.ID = max(at.ID, k.Last+1)
		}
		at.ID = 0
	}
	if err := c.checkChain(ctx, at); err != nil {
		return err
	}
	c.state.At = nil
	c.changed = true // so the next step stores it, if this one can't
	c.state.Ended = c.now().UTC()
	c.tell()
	return c.save(ctx)
}

// checkChain checks the small objects after the last checkpoint.
func (c *checker) checkChain(ctx context.Context, at *checkPlace) error {
	end := c.end.Load()
	base := c.base.Load()
	w := walker{store: c.store, at: end.start()}
	for {
		if at.Object <= base.objects {
			at.Object = base.objects
			w = walker{c.store, base.position, true}
		}
		if at.Object >= end.objects {
			return nil
		}
		size, result := c.checkObject(ctx, &w, at.Object)
		if asDamage(result) != nil { // any process may have packed and pruned it since
			latest, _, err := lastCheckpoint(ctx, c.store, base.checkpoints)
			if err != nil {
				return err
			}
			if latest != nil && latest.objects > at.Object {
				base = latest
				continue
			}
		}
		if err := c.passed(ctx, size, result); err != nil {
			return err
		}
		at.Object++
	}
}

func (c *checker) checkObject(ctx context.Context, w *walker, n int64) (size int64, err error) {
	o, err := get(ctx, c.store, objectName(n))
	if err != nil {
		w.skip()
		return 0, err
	}
	return int64(len(o.raw)), w.next(o)
}

// passed takes the result for one object, and waits as long as the rate demands.
func (c *checker) passed(ctx context.Context, bytes int64, err error) error {
	if d := asDamage(err); d != nil {
		err = c.found(ctx, d)
	}
	if err != nil {
		return err
	}
	c.Monitor.update(func(s *Status) { s.Checked += bytes })
	if err := c.repairAll(ctx); err != nil {
		return err
	}
	if c.Follow && time.Since(c.savedAt) >= saveEvery {
		if err := c.save(ctx); err != nil {
			return err
		}
	}
	if !c.Follow {
		return nil
	}
	seconds := float64(max(bytes, requestBytes)) / float64(c.CheckBytesPerSecond)
	end := time.Now().Add(time.Duration(seconds * float64(time.Second)))
	for time.Now().Before(end) && retry.Sleep(ctx, min(time.Until(end), c.tick())) == nil {
		if err := c.repairAll(ctx); err != nil { // a slow check delays no repair
			return err
		}
	}
	return ctx.Err()
}

// repairAll tries to repair all damage, unless that has failed a short time ago. It stores what is left.
func (c *checker) repairAll(ctx context.Context) error {
	if err := c.listen(ctx); err != nil {
		return err
	}
	c.takeNoted()
	defer c.tell()
	for i := 0; i < len(c.state.Damage); i++ {
		f := &c.state.Damage[i]
		repaired, err := c.repairOne(ctx, f)
		if err != nil {
			return err
		}
		if repaired {
			c.Logger.Info("damage in the backup is repaired", "object", f.Object)
			c.Monitor.update(func(s *Status) { s.Repaired++ })
			c.state.Damage = slices.Delete(c.state.Damage, i, i+1)
			c.changed = true
			i--
		}
	}
	if c.changed {
		return c.save(ctx)
	}
	return nil
}

func (c *checker) takeNoted() {
	c.mu.Lock()
	noted := c.noted
	c.noted = nil
	c.mu.Unlock()
	accepted := func(f finding) bool { return f.Within(c.lost) }
	c.changed = c.changed || slices.ContainsFunc(c.state.Damage, accepted)
	c.state.Damage = slices.DeleteFunc(c.state.Damage, accepted)
	for _, d := range noted {
		if f := findingOf(d); !accepted(f) && c.state.add(f) {
			c.Logger.Warn("the backup is damaged, repairing it", "object", d.Object, "problem", d.Reason)
			c.changed = true
		}
	}
	c.tell()
}

// repairOne returns an error only if no other repair can work either.
func (c *checker) repairOne(ctx context.Context, f *finding) (repaired bool, err error) {
	if f.Range == nil { // a small object is not needed once a checkpoint is past it
		n, _ := objectNumber(f.Object)
		c.packer.require(n)
		return c.base.Load().objects > n, nil
	}
	began := time.Now()
	if began.Before(f.retryAt) {
		return false, nil
	}
	ids := Range(*f.Range)
	ids.First = c.lost.Next(ids.Partition, ids.First)
	err = c.packer.repair(ctx, ids)
	if err == nil || ctx.Err() != nil || final(err) && asDamage(err) == nil || c.checkPresent(ctx) != nil {
		return err == nil, err
	}
	if f.failedAt.IsZero() {
		f.failedAt = began
		c.Logger.Error("damage in the backup can't be repaired: put back a copy of the object", "object", f.Object, "problem", f.Reason, "error", err)
	}
	count := len(c.state.Damage)
	rest := archive.RecheckRest(count, time.Since(f.failedAt), time.Duration(count)*time.Since(began))
	f.retryAt = time.Now().Add(max(rest, listenTicks*c.tick()))
	return false, nil
}
