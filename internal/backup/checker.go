package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	checkName = "check"
	// saveEvery is how often a running check stores its place.
	saveEvery = time.Minute
	// repairEvery is the time after which a repair that has failed is tried again.
	repairEvery = 10 * time.Minute
	// findingsMax bounds the list of damage. The next check finds the rest.
	findingsMax = 1000
	// requestBytes is what a small object or pack costs a check at least, against its rate.
	requestBytes = 64 << 10
)

// checkState is the object "check". It is only a note: if it is lost, a new check begins.
type checkState struct {
	Began time.Time `json:"began"`          // of the running or last check
	Ended time.Time `json:"ended,omitzero"` // of the last full check
	// At is the place of the running check, or nil.
	At     *checkPlace `json:"at,omitempty"`
	Damage []finding   `json:"damage,omitempty"` // that is not repaired
}

// checkPlace is what is checked next: packs of a partition, and after the last one small objects.
type checkPlace struct {
	Partition txn.Partition `json:"partition"`
	ID        txn.ID        `json:"id"`
	Object    int64         `json:"object"`
}

// finding is a [DamageError] without its store.
type finding struct {
	Object string `json:"object"`
	Reason string `json:"reason"`
	Range  *Range `json:"range,omitempty"`

	tried time.Time // when its repair has failed
}

// checker reads all packs and the small objects after the last checkpoint, again and again, and
// repairs what it finds.
type checker struct {
	*upkeep

	mu    sync.Mutex
	noted []*DamageError // by other jobs

	// Only step uses these.
	state   *checkState // nil until it is loaded
	changed bool        // the findings have changed since the state was stored
	savedAt time.Time
}

// note hands damage to the checker.
func (c *checker) note(d *DamageError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.noted) < findingsMax {
		c.noted = append(c.noted, d)
	}
}

// unrepaired returns damage that is known, or nil. No job may be running.
func (c *checker) unrepaired() error {
	if len(c.noted) > 0 {
		return c.noted[0]
	}
	if c.state == nil || len(c.state.Damage) == 0 {
		return nil
	}
	f := c.state.Damage[0]
	return &DamageError{Store: c.store.String(), Object: f.Object, Reason: f.Reason, Range: f.Range}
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
	data, err := c.store.Get(ctx, checkName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s in %s: %w", checkName, c.store, err)
	}
	c.state = &checkState{}
	if json.Unmarshal(data, c.state) != nil || !c.state.fits(c.manifest.Partitions) {
		c.state = &checkState{}
	}
	if c.Check {
		c.begin()
	}
	c.tell()
	return nil
}

func (s *checkState) fits(partitions int) bool {
	strange := func(f finding) bool {
		if f.Range == nil {
			_, ok := objectNumber(f.Object)
			return !ok
		}
		return f.Range.Partition < 0 || int(f.Range.Partition) >= partitions || f.Range.First < 0
	}
	return (s.At == nil || s.At.Partition >= 0) && !slices.ContainsFunc(s.Damage, strange)
}

func (c *checker) save(ctx context.Context) error {
	// Some stores take only one write a second to a name.
	if wait := time.Until(c.savedAt.Add(min(c.Interval, time.Second))); wait > 0 {
		if retry.Sleep(ctx, wait) != nil {
			return ctx.Err()
		}
	}
	data, err := json.Marshal(c.state)
	if err == nil {
		err = replace(ctx, c.store, checkName, data)
	}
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
		for k, err := range packsOf(ctx, c.archive, p, max(at.ID, first[p]), c.base.Load().Ends[p].Last) {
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
		if err := c.checkPresent(ctx); err != nil { // otherwise it says nothing about the object
			return err
		}
		c.note(d)
	} else if err != nil {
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
	_ = retry.Sleep(ctx, time.Duration(seconds*float64(time.Second)))
	return ctx.Err()
}

// repairAll tries to repair all damage, unless that has failed a short time ago. It stores what is left.
func (c *checker) repairAll(ctx context.Context) error {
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
	for _, d := range noted {
		known := slices.ContainsFunc(c.state.Damage, func(f finding) bool { return f.Object == d.Object && f.Reason == d.Reason })
		if known || len(c.state.Damage) >= findingsMax {
			continue
		}
		c.Logger.Warn("the backup is damaged, repairing it", "object", d.Object, "problem", d.Reason)
		c.state.Damage = append(c.state.Damage, finding{Object: d.Object, Reason: d.Reason, Range: d.Range})
		c.changed = true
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
	if time.Since(f.tried) < repairEvery {
		return false, nil
	}
	err = c.packer.repair(ctx, *f.Range)
	if err == nil || ctx.Err() != nil || stopsAll(err) {
		return err == nil, err
	}
	f.tried = time.Now()
	c.Logger.Error("damage in the backup can't be repaired: put back a copy of the object", "object", f.Object, "problem", f.Reason, "error", err)
	return false, nil
}
