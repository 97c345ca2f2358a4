package reaction

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Due says that a timer, an instant of a schedule or a row of a fan-out is due. Its record is the
// cause of a task.
type Due struct {
	At  time.Time `json:"at,omitzero"`   // the value of a timer, or an instant
	Row string    `json:"row,omitempty"` // the key of a row
	// Repeat counts the earlier tasks for the same timer: the same row with the same value.
	Repeat int `json:"repeat,omitempty"`
	// Generation is set if the keys of earlier tasks for the timer may have expired. It is that of the
	// partition's horizon, and Repeat counts within it.
	Generation int64 `json:"generation,omitempty"`

	FanOut *FanOut `json:"fan_out,omitempty"`
}

// FanOut says to which fan-out a task belongs.
type FanOut struct {
	Position               // of the transaction that has caused it
	Stamp    txn.SessionID `json:"stamp"`
	Key      string        `json:"key"` // tells it from the reaction's other fan-outs
	// Page is 0 if the task is for one row. Otherwise it lists the next rows, from [Due.Row] on.
	Page int `json:"page,omitempty"`
}

// Schedule says which instants a schedule has. The one with the highest number counts.
type Schedule struct {
	Number     int64     `json:"number"`
	Expression string    `json:"expression"`
	Zone       string    `json:"zone"`
	After      time.Time `json:"after"` // it has only the instants after this time
}

// NoHeader is the [Claim.Header] of a lane whose causes are all records. It is that of the name
// waltz.due, which no transaction has. So earlier releases see no tasks in such a lane.
const NoHeader txn.Header = 1180194310

// Causes selects the causes of a lane.
type Causes struct {
	kinds  Kinds
	prefix string // of the keys of its records; "": no record is a cause
}

// Causes returns the causes of a lane by the Header, the Source and the Kinds of a claim.
func (l Lane) Causes(c *Claim) Causes {
	switch {
	case c.Subscribed():
		return Causes{kinds: c.Kinds}
	case c.Source == "":
		return Causes{kinds: Kinds{c.Header: txn.None}}
	case c.Header == NoHeader:
		return Causes{prefix: l.prefix(duePrefix)}
	}
	return Causes{kinds: Kinds{c.Header: txn.None}, prefix: l.prefix(duePrefix)}
}

// With returns causes that also have all transactions of some kinds, and reports whether one of those is new.
func (c Causes) With(kinds Kinds) (_ Causes, grown bool) {
	wider := Kinds{}
	for h := range kinds {
		wider[h] = txn.None
	}
	maps.Copy(wider, c.kinds)
	return Causes{kinds: wider, prefix: c.prefix}, len(wider) > len(c.kinds)
}

// Has reports whether a transaction is a cause.
func (c Causes) Has(t *waltz.Committed) bool {
	if after, listed := c.kinds[t.Header]; listed {
		return t.ID > after
	}
	return c.prefix != "" && t.Header == Header && strings.HasPrefix(t.Key, c.prefix)
}

// Headers returns the headers that the causes may have.
func (c Causes) Headers() []txn.Header {
	all := slices.Sorted(maps.Keys(c.kinds))
	if c.prefix != "" {
		all = append(all, Header)
	}
	return all
}

// IsDue reports whether an idempotency key is that of a record with a [Due].
func IsDue(key string) bool { return strings.HasPrefix(key, duePrefix) }

// OutcomePrefix begins the idempotency keys of a lane's outcomes.
func (l Lane) OutcomePrefix() string { return l.prefix(donePrefix) }

// TimerKey returns the idempotency key of the record for a timer.
func (l Lane) TimerKey(d *Due) string {
	if d.Generation > 0 {
		return fmt.Sprintf("%s%x:%x", l.timerPrefix(d), d.Repeat, d.Generation)
	}
	return fmt.Sprintf("%s%x", l.timerPrefix(d), d.Repeat)
}

func (l Lane) timerPrefix(d *Due) string {
	return l.prefix(duePrefix) + digest("%+q %d", d.Row, d.At.UnixMicro()) + ":"
}

// InstantKey returns the idempotency key of the record for an instant of a schedule.
func (l Lane) InstantKey(at time.Time) string { return l.key(duePrefix, max(0, at.Unix())) }

// FanOutKey returns the idempotency key of the record for a row or a page of a fan-out. If a restore
// loses the cause and it is committed again, its rows keep their keys. Its pages don't: the old
// ones name a transaction that is gone, so they would never list their rows.
func (l Lane) FanOutKey(d *Due) string {
	key := l.prefix(duePrefix) + digest("%+q", d.FanOut.Key)
	if d.FanOut.Page > 0 {
		return fmt.Sprintf("%s:page:%x:%x:%x", key, d.FanOut.Page, int64(d.FanOut.ID), uint64(d.FanOut.Stamp))
	}
	return key + ":" + digest("%+q", d.Row)
}

// ScheduleKey returns the idempotency key of a record with a [Schedule].
func (l Lane) ScheduleKey(number int64) string { return l.key(schedulePrefix, number) }

// digest hashes a text. Quote strings with %+q: what %q escapes depends on the release of Go.
func digest(format string, args ...any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return fmt.Sprintf("%x", sum[:16])
}

// LastSchedule returns the transactions with a lane's last [Schedule] and its last instant, or None.
func (x *Index) LastSchedule(ctx context.Context, l Lane) (schedule, instant txn.ID, err error) {
	schedule, err = x.lastID(ctx, l.Partition, l.prefix(schedulePrefix))
	if err != nil {
		return schedule, txn.None, err
	}
	instant, err = x.lastID(ctx, l.Partition, l.prefix(duePrefix))
	return schedule, instant, err
}

// Find returns the transactions of a partition that have some idempotency keys.
func (x *Index) Find(ctx context.Context, p txn.Partition, keys []string) (map[string]txn.ID, error) {
	return x.store.FindKeys(ctx, x.numbers[p], keys)
}

// gapMax is how far two causes may be apart whose outcomes are read with one query.
const gapMax = 256

// Outcomes returns the outcomes of some causes, as far as they are in the lane's own partition.
func (x *Index) Outcomes(ctx context.Context, l Lane, causes []txn.ID) (map[txn.ID]txn.ID, error) {
	all := map[txn.ID]txn.ID{}
	for rest := slices.Sorted(slices.Values(causes)); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n]-rest[n-1] <= gapMax {
			n++
		}
		keys := viewstate.KeyRange{Numbers: x.numbers[l.Partition]}
		keys.From = l.key(donePrefix, int64(rest[0]))
		keys.To = l.key(donePrefix, int64(rest[n-1])) + beyond
		err := x.store.Keys(ctx, keys, func(key string, id txn.ID) {
			t, _, ok := parseKey(key)
			if _, wanted := slices.BinarySearch(rest[:n], t.ID); ok && wanted {
				all[t.ID] = id
			}
		})
		if err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return all, nil
}
