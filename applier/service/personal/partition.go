package personal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// backlogMax erasures, of all partitions together, take about 64 MiB.
const backlogMax = 200_000

type mark struct {
	id    waltz.ID
	stamp waltz.Stamp
}

func parseMark(content string) mark {
	m := mark{id: waltz.None}
	_, _ = fmt.Sscan(content, &m.id, &m.stamp) // without a row, nothing was read
	return m
}

// partition follows one partition of the log. One goroutine owns it.
type partition struct {
	*follower
	extension.Instance
	number    waltz.Partition
	succeeded func()

	stored, seen mark
	end          waltz.ID // of the log, when it began
	unmarked     bool     // it began without the table's mark, which is that of another copy of the log
	texts        []Text   // whose keys are not checked yet
	*backlog
}

// backlog is what the table lacks between the stored and the seen mark. It grows only while the instance must not
// destroy keys. The log has all of it, so a restart loses nothing.
type backlog struct {
	erasures, missing []swap
	destroys          []destruction // the erasures that have found a key
	keyless           []destruction // those that have found neither a key nor a tombstone
	rows              sync.Map      // has the row of each erasure, for readers
}

type destruction struct {
	row, kind, key string
	cause          waltz.ID
}

// follow reads a partition from its mark, until a failure.
func (f *follower) follow(ctx context.Context, number waltz.Partition, in extension.Instance, succeeded func()) error {
	defer f.progress[number].Store(nil)
	name := f.marks[number]
	claimed := f.claim(ctx, false)
	unmarked := errors.Is(claimed, keytable.ErrOtherLog)
	if claimed != nil && !unmarked {
		return claimed
	}

	rows, err := f.Get(ctx, name)
	if err != nil {
		return err
	}
	end, err := f.vault.host.Log.Bounds(ctx, number)
	if err != nil {
		return err
	}
	if unmarked || f.reread.Load() {
		delete(rows, name)
	}

	stored := parseMark(rows[name])
	p := &partition{follower: f, Instance: in, number: number, succeeded: succeeded, stored: stored, seen: stored, end: end.HighWaterMark, unmarked: unmarked, backlog: new(backlog)}
	otherStamp := stored.id == end.HighWaterMark && end.Stamp != 0 && stored.stamp != 0 && stored.stamp != end.Stamp
	if stored.id > end.HighWaterMark || otherStamp {
		err = waltz.ErrDiverged
	} else {
		err = p.read(ctx)
	}

	// If the log has lost the marked transaction, other erasures may have taken the IDs before it.
	if errors.Is(err, waltz.ErrDiverged) && rows[name] != "" && f.claim(ctx, false) == nil {
		err = errors.Join(err, f.Write(ctx, swap{Name: name, Old: rows[name], Content: "-1 0"}))
	}
	return err
}

func (p *partition) read(ctx context.Context) error {
	if next, err := p.readable(ctx, p.number, p.seen.id+1); err != nil {
		return err
	} else if next > p.seen.id+1 {
		p.options.Logger.Warn("skipping a hole in the log: if the keys are older than an erasure in it, commit that again", "partition", p.number, "first", p.seen.id+1, "last", next-1)
		p.seen = mark{id: next - 1}
	}
	began := p.seen
	feed, err := p.vault.host.Log.Subscribe(ctx, waltz.SubscribeOptions{Partition: p.number, From: began.id + 1, Stamp: began.stamp, Headers: p.headers})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // it was only read

	for due := time.Now().Add(p.checkEvery); ; {
		waiting, wake := context.WithDeadline(ctx, due)
		p.progress[p.number].Store(&progress{
			seen: p.seen.id, stored: p.stored.id, behind: p.seen.id < p.end,
			erased: &p.rows, size: len(p.erasures), waiting: len(p.destroys), wake: wake,
		})
		batch, err := feed.Next(waiting, keytable.PageRows)
		isDue := waiting.Err() != nil
		wake()
		switch {
		case err == nil:
			p.seen = mark{batch.HighWaterMark, batch.Stamp}
		case errors.Is(err, waltz.ErrTrimmed) && p.seen != began: // the next feed begins after the hole
			return p.read(ctx)
		case errors.Is(err, waltz.ErrDiverged), !isDue:
			return err
		}

		before := len(p.erasures)
		if err := p.add(ctx, batch.Transactions); err != nil {
			return err
		}
		if isDue || len(p.erasures) > before || len(p.texts) >= keytable.PageRows {
			if err := p.flush(ctx); err != nil {
				return err
			}
			p.succeeded()
			due = time.Now().Add(p.checkEvery)
		}
		if adopted := p.unmarked && p.stored.id != waltz.None; adopted { // the next call compares the mark with this log
			return nil
		}
	}
}

// add puts the erasures of some transactions into the backlog.
func (p *partition) add(ctx context.Context, batch []waltz.Committed) error {
	var added []destruction
	for _, c := range batch {
		p.texts = append(p.texts, collect(p.decode(c))...)
		if !slices.Contains(p.erasing, c.Header) {
			continue
		}

		value, err := p.Judge(ctx, c)
		if err != nil {
			return err
		}
		for row, by := range p.vault.erasedBy(value) {
			if _, repeated := p.rows.LoadOrStore(row, true); !repeated {
				p.erasures = append(p.erasures, swap{Name: row, Content: keytable.Erased})
				added = append(added, destruction{row: row, kind: by.kind, cause: c.ID})
			}
		}
	}

	rows, err := p.getAll(ctx, xslices.Map(added, func(d destruction) string { return d.row }))
	if err != nil {
		return err
	}
	for _, d := range added {
		if d.key = keytable.KeyID(rows[d.row]); d.key != "" {
			p.destroys = append(p.destroys, d)
		} else if rows[d.row] == "" {
			p.keyless = append(p.keyless, d)
		}
	}
	return nil
}

// flush stores the backlog, if the build is admitted and the table is this log's.
func (p *partition) flush(ctx context.Context) error {
	_, missing, err := p.vault.keysOf(ctx, p.Get, p.texts)
	if err != nil {
		return err
	}
	p.texts = nil
	if len(p.missing) < keytable.PageRows { // one is enough to fail the status
		p.missing = append(p.missing, missingSwaps(missing)...)
	}

	if !p.Admitted() || p.foreign.Load() {
		if err := p.checkBacklog(); err != nil {
			return err
		}
		return p.advance(ctx, true)
	}

	// The database can be replaced at any time, so a destruction needs a fresh verdict.
	if len(p.erasures) > 0 {
		if err := p.claim(ctx, false); err != nil {
			return err
		}
	}

	// The lines come first, so that no crash leaves a destruction without one.
	for _, d := range p.destroys {
		p.options.Logger.InfoContext(quiet.Exempt(ctx), "destroying the key of an erased person", "key", d.key, "kind", d.kind, "partition", p.number, "transaction_id", d.cause)
	}

	// This is no error, because a person may have no sealed value.
	for _, d := range p.keyless {
		p.options.Logger.Warn("an erasure has found no key: that is harmless if the person has no sealed value, or if their key was lost; otherwise, ErasedBy and Seal disagree on the ID, and the values still open",
			"kind", d.kind, "partition", p.number, "transaction_id", d.cause)
	}
	if err := p.advance(ctx, false); err != nil {
		return err
	}
	p.stored = p.seen
	p.backlog = new(backlog)
	return nil
}

func (f *follower) checkBacklog() error {
	var size int
	for _, at := range f.followed() {
		size += at.size
	}
	if size > backlogMax {
		return fmt.Errorf("over %d erasures wait until the build is admitted, and the table of keys belongs to its log", backlogMax)
	}
	return nil
}

// advance commits the backlog with the seen mark. With onlyCheck, it only fails if the table has lost the stored mark.
func (p *partition) advance(ctx context.Context, onlyCheck bool) error {
	name := p.marks[p.number]
	for {
		rows, err := p.Get(ctx, name)
		switch at := parseMark(rows[name]); {
		case err != nil:
			return err
		case at.id < p.stored.id:
			return errRewound
		case onlyCheck:
			return nil
		case at.id >= p.seen.id: // this or another instance has moved it
			return p.Write(ctx, p.erasures...) // in case that instance has read a lost history
		}

		moved := swap{Name: name, Old: rows[name], Content: fmt.Sprintf("%d %d", p.seen.id, p.seen.stamp)}
		if err := p.Write(ctx, append(slices.Concat(p.erasures, p.missing), moved)...); err != nil {
			return err
		}
	}
}
