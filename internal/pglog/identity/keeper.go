package identity

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// freshFor is how long tasks share a verdict. A process needs longer to move to another database.
	freshFor = 100 * time.Millisecond
	checkMax = 10 * time.Second
	// relistAfter is how often a process may push another endpoint out of a full record. Each change
	// wakes the other processes, so without a pause they would push each other out forever.
	relistAfter = 10 * time.Minute
)

// ErrMissing means that the database is gone, lacks the log, or is being restored.
var ErrMissing = errors.New("the log is missing from its database")

// Database has a log.
type Database interface {
	// Identify returns the facts and the value and version of [Key], all from one statement.
	Identify(context.Context) (Facts, []byte, int64, error)
	// CheckPresent returns [ErrMissing] unless the database has the whole log.
	CheckPresent(context.Context) error
}

// Witness is a service with reactions. The zero value is for any other process.
type Witness struct {
	Policy Policy
	// Intact reports whether the log still has all that the service has seen.
	Intact func(context.Context) bool
	// Notify gets the verdicts, one at a time and in their order. It must not block.
	Notify func(Verdict)
}

// Keeper judges the database of one process, and keeps the record up to date. Its methods may be called concurrently.
type Keeper struct {
	Database Database
	save     func(ctx context.Context, record []byte, old int64) error
	watch    func(ctx context.Context, key string) (<-chan struct{}, error)
	staging  bool

	turn       chan struct{} // has a token during a check, and guards the fields below
	last       Verdict
	lastAt     time.Time // when its check began
	listedAt   time.Time // when it has last made sure that the record has its endpoint
	production Facts     // the last database that this process has known as production
}

// Store is a part of metadata.Store, which packages for applications must not import.
type Store[Version ~int64] interface {
	Set(ctx context.Context, key string, value []byte, old Version) (Version, error)
	Watch(ctx context.Context, key string) (<-chan struct{}, error)
}

// New returns a keeper. For staging, see [Verdict].
func New[Version ~int64](db Database, m Store[Version], staging bool) *Keeper {
	save := func(ctx context.Context, record []byte, old int64) error {
		_, err := m.Set(ctx, Key, record, Version(old))
		return err
	}
	return &Keeper{Database: db, save: save, watch: m.Watch, staging: staging, turn: make(chan struct{}, 1)}
}

// Of returns the keeper of a client, or nil unless its log is in PostgreSQL. c may be nil.
func Of(c *waltz.Client) *Keeper {
	if c == nil {
		return nil
	}
	if log, is := c.Extension().(interface{ Identity() *Keeper }); is {
		return log.Identity()
	}
	return nil
}

// Read returns the verdict, and writes nothing. A nil keeper has no doubt.
func (k *Keeper) Read(ctx context.Context) (Verdict, error) {
	if k == nil {
		return Verdict{}, nil
	}
	return k.update(ctx, nil)
}

// MayBeCopy reports whether the log is in staging, or is not known to be production. It is only for advice.
func (k *Keeper) MayBeCopy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	v, err := k.Read(ctx)
	return err != nil || v.Staging || v.Doubt != ""
}

// update judges the database. Unless change is nil, it then changes the verdict, and stores its record.
func (k *Keeper) update(ctx context.Context, change func(v *Verdict) error) (Verdict, error) {
	facts, data, version, err := k.Database.Identify(ctx)
	if err != nil {
		return Verdict{}, fmt.Errorf("identify the log's database: %w", err)
	}

	var stored Record
	if data != nil && json.Unmarshal(data, &stored) != nil {
		stored = Record{Facts: Facts{Run: "damaged"}} // no database has this origin
	}
	v := stored.judge(facts)
	v.Staging = k.staging
	if change == nil {
		return v, nil
	}
	if k.staging {
		return v, errors.New("the address has environment=staging: if this database is production, remove that from all addresses")
	}
	if err := change(&v); err != nil {
		return v, err
	}

	// The stored bytes are not compared, because they may have fields of a later release.
	before, _ := json.Marshal(stored) // it was decoded from JSON
	after, err := json.Marshal(v.Record)
	if err == nil && !bytes.Equal(before, after) {
		err = k.save(ctx, after, version) // it fails if another process was faster
	}
	return v, err
}

// Check returns a fresh verdict, after it has stored what this process knows.
func (k *Keeper) Check(ctx context.Context, w Witness) (Verdict, error) {
	notBefore := time.Now().Add(-freshFor)
	if k.staging {
		return Verdict{Staging: true}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return Verdict{}, context.Cause(ctx)
	}

	if k.lastAt.Before(notBefore) || k.last.Doubt != "" || k.last.Record.Policy < w.Policy {
		began := time.Now()
		relist := began.Sub(k.listedAt) > relistAfter
		v, err := k.update(ctx, func(v *Verdict) error {
			v.Record.Policy = max(v.Record.Policy, w.Policy)
			if v.Doubt != "" && w.Intact != nil && k.production.sameOrigin(v.Facts) && w.Intact(ctx) {
				v.accept()
			}
			if v.Doubt == "" && relist {
				v.listEndpoint()
			}
			if v.Doubt != "" && v.Record.Doubted.IsZero() {
				v.Record.Doubted = began.UTC()
			}
			return ctx.Err()
		})
		if err != nil {
			return v, err
		}
		k.last = v
		k.lastAt = began
		if v.Doubt == "" && relist {
			k.listedAt = began
		}
	}

	if k.last.Doubt == "" {
		k.production = k.last.Facts
	}
	if w.Notify != nil {
		w.Notify(k.last)
	}
	return k.last, nil
}

// Follow checks the database now, and whenever the record or the server changes, until ctx ends. Connections
// move to a new server one by one, so it also checks after growing pauses: in the end, once in a minute.
func (k *Keeper) Follow(ctx context.Context, w Witness) {
	changes, err := k.watch(ctx, Key)
	pauses := retry.Backoff{Min: 500 * time.Millisecond, Max: time.Minute}

	for open := err == nil; open; { // a watch fails and ends only with ctx or the store
		if _, err := k.Check(ctx, w); err != nil { // tasks and the status meet the same error, and report it
			pauses.Reset()
		}

		select {
		case _, open = <-changes:
			pauses.Reset()
		case <-time.After(pauses.Next()):
		}
	}
}

// CheckStaging returns an error if the address says staging, and certainly leads to production.
func (k *Keeper) CheckStaging(ctx context.Context) error {
	if !k.staging {
		return nil
	}

	facts, data, _, err := k.Database.Identify(ctx)
	var stored Record
	if json.Unmarshal(data, &stored) == nil && stored.Run == facts.Run && stored.sameOrigin(facts) {
		return errors.New("the address has environment=staging, but its database is no copy, so this process would run production's tasks: correct the address, or remove the parameter")
	}
	return err
}

// Promote makes the database production.
func (k *Keeper) Promote(ctx context.Context) (Verdict, error) {
	return k.update(ctx, func(v *Verdict) error {
		v.promote()
		return nil
	})
}

// Announce stores a move in production, and replaces any earlier one.
func (k *Keeper) Announce(ctx context.Context, to string, within time.Duration) (Verdict, error) {
	return k.update(ctx, func(v *Verdict) error {
		if v.Doubt != "" {
			return fmt.Errorf("only production can announce a move, but %s: see %s --help", v.Doubt, Command)
		}
		v.Record.MovesTo = to
		v.Record.MovesBy = v.Now.Add(within).UTC()
		return nil
	})
}
