package backup

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// This file has the ways in which the checker learns of damage sooner than by its check.

// listenTicks is the number of ticks between two looks at what other processes have found.
const listenTicks = 5

// tick is how often the checker looks for work.
func (o *Options) tick() time.Duration { return min(o.Interval, time.Second) }

// AskServers returns what the servers know of a log's archives, or nil if no server has reported.
func AskServers(ctx context.Context, c *waltz.Client, brief bool) (r *archive.Report, err error) {
	data, err := c.ArchiveReport(ctx, brief)
	if len(data) > 0 {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}

// NoteDamage hands damage to the process that writes a backup, to the servers and to the status. If
// the whole backup was read, the damage replaces what was known. It writes only if there is news.
func NoteDamage(ctx context.Context, s Store, whole bool, all ...*DamageError) error {
	state, err := loadCheck(ctx, s, math.MaxInt)
	if err != nil {
		return err
	}
	before := state.Damage
	if whole {
		state.Damage = nil
	}
	for _, d := range all {
		if f := findingOf(d); f.fits(math.MaxInt) {
			state.add(f)
		}
	}
	if slices.EqualFunc(before, state.Damage, finding.same) {
		return nil
	}
	return state.save(ctx, s)
}

// listen takes the damage that other processes have found, and the losses that were accepted.
func (c *checker) listen(ctx context.Context) error {
	if time.Since(c.listenedAt) < listenTicks*c.tick() {
		return nil
	}
	defer func() { c.listenedAt = time.Now() }()
	stored, err := loadCheck(ctx, c.store, c.manifest.Partitions)
	if err != nil {
		return err
	}
	if stored.unreadable && c.state.At == nil { // another user's verify may have written it, so the findings are lost
		c.begin()
	}
	for _, f := range stored.Damage {
		c.note(f.asError(c.store))
	}
	c.changed = c.changed || stored.unreadable || !slices.EqualFunc(stored.Damage, c.state.Damage, finding.same)
	heard := map[string]bool{}
	for _, d := range c.askLog(ctx) {
		key := d.Object + d.Found.String()
		heard[key] = true
		if !c.heard[key] && d.Range != nil && (finding{Damage: d}).fits(c.manifest.Partitions) {
			// The damage may be in another backup, or repaired by now.
			if _, err := c.examine(ctx, d.Range.Partition, d.Range.First); err != nil {
				return err
			}
		}
	}
	c.heard = heard
	return nil
}

// askLog updates the accepted losses, and returns the damage that servers have found. The copier
// reports a log that does not answer.
func (c *checker) askLog(ctx context.Context) []archive.Damage {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout/2)
	defer cancel()
	if r, err := c.client.Retention(ctx); err == nil {
		c.lost = r.Lost()
	}
	if r, _ := AskServers(ctx, c.client, true); r != nil {
		return r.Damage
	}
	return nil
}

// examine checks the pack with a transaction. It returns the pack's last ID, or [txn.None] at the end.
func (c *checker) examine(ctx context.Context, p txn.Partition, id txn.ID) (txn.ID, error) {
	for k, err := range packsOf(ctx, c.archive, c.end.Load().Holes, p, id, c.base.Load().Ends[p].Last) {
		listed := err == nil
		if listed {
			err = verifyPack(ctx, c.archive, k)
		}
		d := asDamage(err)
		if d == nil {
			return k.Last, err
		}
		if !listed && id < c.chainEnd().ownFirst()[p] { // an earlier backup has it
			break
		}
		return d.Range.Last, c.found(ctx, d) // only the first pack counts
	}
	return txn.None, nil
}

// sweep looks for deleted packs, entries and small objects, if that is due. It only lists their names.
func (c *checker) sweep(ctx context.Context) error {
	began := time.Now()
	end := c.chainEnd()
	if end.base == nil || began.Before(c.sweepAt) {
		return nil
	}
	first := end.ownFirst()
	for p := range txn.Partition(end.Partitions) {
		for id := first[p]; id <= end.Ends[p].Last; {
			gap, err := c.archive.Reach(ctx, p, id)
			if err != nil {
				return err
			}
			if id = end.Holes.Next(p, gap); id > gap {
				continue
			}
			last, err := c.examine(ctx, p, gap)
			if err != nil {
				return err
			}
			if last < gap {
				break
			}
			id = last + 1
		}
	}
	if err := c.sweepChain(ctx, end); err != nil {
		return err
	}
	c.sweepRest = archive.SweepRest(c.sweepRest, time.Since(began), archive.Billed(c.store))
	c.sweepAt = time.Now().Add(c.sweepRest)
	return nil
}

// sweepChain finds the first deleted object after the last checkpoint. Its repair cures the others.
func (c *checker) sweepChain(ctx context.Context, end *chainEnd) error {
	next := end.base.objects
	for page, err := range listObjects(ctx, c.store, next-1) {
		if err != nil {
			return err
		}
		for _, n := range page {
			if n == next {
				next++
			}
		}
	}
	if next >= end.objects {
		return nil
	}
	latest, _, err := lastCheckpoint(ctx, c.store, end.base.checkpoints)
	if err != nil || latest != nil && latest.objects > next { // it was pruned meanwhile
		return err
	}
	return c.found(ctx, damage(c.store, objectName(next), reasonMissing))
}
