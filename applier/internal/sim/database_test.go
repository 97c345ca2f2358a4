package sim

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// The pools of an instance. Each reaches the new primary at a time of its own.
const (
	writers = iota
	readers
	marks
	pools
)

// database is one instance's driver.
type database struct {
	driver.Database[*state, *state] // nil: the applier calls only the methods below

	*world
	instance int
	pools    [pools]*server
}

var (
	errConnection = errors.New("the connection is lost")
	errReadOnly   = errors.New("the server is read-only")
	errUnknown    = errors.New("the connection was lost during COMMIT")
	errTooMuch    = errors.New("the statement took too long")
)

func (d *database) Fault(err error) (driver.Fault, bool) {
	switch {
	case errors.Is(err, errUnknown):
		return driver.Fault{Class: driver.ClassUnknown}, true
	case errors.Is(err, errConnection), errors.Is(err, errReadOnly), errors.Is(err, errTooMuch):
		return driver.Fault{Class: driver.ClassBackOff, ReadOnly: errors.Is(err, errReadOnly), TooMuch: errors.Is(err, errTooMuch)}, true
	}
	return driver.Fault{}, false
}

// yield blocks until the scheduler chooses the caller.
func (d *database) yield(ctx context.Context) error { return d.pause(ctx, d.instance, nil) }

// travel is the way of a message to or from a server. A silent server keeps it until the pool leaves.
func (d *database) travel(ctx context.Context, pool int, s *server) error {
	if err := d.pause(ctx, d.instance, func() bool { return s.condition != silent || d.pools[pool] != s }); err != nil {
		return err
	}
	if s.condition == dead || s.condition == replaced {
		d.pools[pool] = d.primary
	}
	if d.pools[pool] != s || d.accident(40) {
		return errConnection
	}
	return nil
}

// request returns the server that a call has reached.
func (d *database) request(ctx context.Context, pool int) (*server, error) {
	d.mu.Lock() // a timer may have woken the caller: see advance
	s := d.pools[pool]
	d.mu.Unlock()
	err := d.travel(ctx, pool, s)
	if errors.Is(err, errConnection) && s.condition == replaced {
		return d.primary, nil
	}
	return s, err
}

// query returns a state, which may be old when the answer arrives.
func (d *database) query(ctx context.Context, pool int, what string) (*state, error) {
	s, err := d.request(ctx, pool)
	if err != nil {
		return nil, err
	}
	now := s.now()
	d.note("instance %d reads %s on server %d: mark %d, epoch %d", d.instance, what, s.number, now.mark, now.epoch)
	return now, d.yield(ctx)
}

// transaction commits a change, unless that returns an error.
func (d *database) transaction(ctx context.Context, pool int, what string, change func(*state) error) error {
	s, err := d.request(ctx, pool)
	if err != nil {
		return err
	}
	if s.condition == readOnly {
		return errReadOnly
	}
	before, next := s.now(), s.begin()
	if err := change(next); err != nil {
		d.note("instance %d fails in %s on server %d: %v", d.instance, what, s.number, err)
		return err
	}
	commit := func() {
		if s.now() == before {
			d.note("instance %d commits %s", d.instance, what)
			d.commit(s, next)
		}
	}
	if d.accident(20) { // the COMMIT arrives late, or never
		d.lateCommit = commit
		return errUnknown
	}
	commit()
	if d.accident(d.failoverInCommit) {
		d.failOver()
	}
	if d.travel(ctx, pool, s) != nil {
		d.note("instance %d gets no answer to its COMMIT", d.instance)
		return errUnknown
	}
	return nil
}

func (d *database) Load(_ context.Context, v driver.Identity, _ int, _ []waltz.Partition) ([]driver.Row, error) {
	return []driver.Row{d.primary.now().row(driver.Ref{Identity: v})}, nil
}

func (d *database) Read(ctx context.Context, r driver.Ref) (driver.Row, error) {
	s, err := d.query(ctx, marks, "the row")
	if err != nil {
		return driver.Row{}, err
	}
	return s.row(r), nil
}

func (d *database) ReadView(ctx context.Context, v driver.Identity, _ []driver.Row) ([]driver.Row, error) {
	row, err := d.Read(ctx, driver.Ref{Identity: v})
	if err != nil {
		return nil, err
	}
	return []driver.Row{row}, nil
}

func (d *database) List(ctx context.Context, _ driver.Ref, q driver.LetterQuery) ([]driver.Letter, error) {
	s, err := d.query(ctx, marks, "letters")
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(slices.Clone(s.letters), func(l driver.Letter) bool { return l.ID < q.From })
	return found[:min(len(found), q.Limit)], nil
}

func (d *database) EachKey(ctx context.Context, _ driver.Ref, mark waltz.ID, each func(string)) error {
	s, err := d.query(ctx, marks, "all keys")
	if err != nil {
		return err
	}
	if s.mark < mark {
		return driver.ErrLost
	}
	for _, id := range s.keys.ids() {
		each(keyOf(id))
	}
	return nil
}

func (d *database) Snapshot(ctx context.Context, _ driver.Ref, key string, read func(context.Context, *state, txcontext.State) error) error {
	s, err := d.query(ctx, readers, "a snapshot")
	if err != nil {
		return err
	}
	at := txcontext.State{Mark: s.mark, Done: waltz.None, Open: len(s.letters), Epoch: s.epoch}
	if digest.Wanted(ctx) {
		at.Digest = s.digest(s.mark)
	}
	if key != "" && s.keys.has(idOf(key)) {
		at.Done = idOf(key)
	}
	return read(ctx, s, at)
}

func (d *database) LookUp(ctx context.Context, r driver.Ref, q *lookup.Request) (lookup.Result, error) {
	result := lookup.Result{Found: map[string]waltz.ID{}}
	err := d.Snapshot(ctx, r, "", func(_ context.Context, s *state, at txcontext.State) error {
		result.State = at
		for _, key := range q.Keys {
			if s.keys.has(idOf(key)) {
				result.Found[key] = idOf(key)
			}
		}
		if rows, wanted := ctx.Value(rowsKey{}).(*state); wanted {
			*rows = *s
		}
		return nil
	})
	return result, err
}

func (d *database) Apply(ctx context.Context, step *driver.Step[*state]) error {
	return d.transaction(ctx, writers, "a step", func(s *state) error {
		if err := compareAndSet(s, step); err != nil {
			return err
		}
		if step.Transactions > 1 && d.accident(10) {
			return pick(d.random, errTooMuch, errUnknown) // COMMIT may be sent with the statements
		}
		for _, k := range step.Keys {
			s.keys |= only(k.ID)
		}
		s.letters = append(s.letters, step.Letters...)
		return step.Work(ctx, s)
	})
}

func compareAndSet(s *state, step *driver.Step[*state]) error {
	if e := step.Expected; s.epoch != step.Epoch || e.Compare && s.digest(e.Through) != e.Digest {
		return driver.ErrLost
	}
	if step.Retried == nil {
		if s.mark != step.Old {
			return driver.ErrLost
		}
		s.mark = step.New
		s.owner = step.Owner
		s.leaseUntil = time.Now().Add(step.Lease)
		return nil
	}
	left := len(s.letters) - len(step.Retried)
	s.letters = slices.DeleteFunc(s.letters, func(l driver.Letter) bool {
		return l.State != driver.LetterDead && slices.Contains(step.Retried, l.ID)
	})
	if len(s.letters) != left {
		return driver.ErrLost
	}
	s.epoch++
	return nil
}

var errTaken = errors.New("another instance has the lease")

func (d *database) Acquire(ctx context.Context, r driver.Ref, owner string, lease time.Duration) (row driver.Row, mine bool, _ error) {
	err := d.transaction(ctx, marks, "a lease", func(s *state) error {
		defer func() { row = s.row(r) }()
		if s.owner != owner {
			if time.Now().Before(s.leaseUntil) {
				return errTaken
			}
			s.epoch++
		}
		s.owner = owner
		s.leaseUntil = time.Now().Add(lease)
		return nil
	})
	if errors.Is(err, errTaken) {
		return row, false, nil
	}
	return row, err == nil, err
}

func (d *database) Failed(ctx context.Context, _ driver.Ref, epoch int64, failed driver.Letter) error {
	return d.transaction(ctx, marks, "a failed retry", func(s *state) error {
		if s.epoch != epoch {
			return driver.ErrLost
		}
		for i := range s.letters {
			if s.letters[i].ID == failed.ID {
				s.letters[i].State = driver.LetterDead
			}
		}
		return nil
	})
}

func (d *database) DeadSince(context.Context, driver.Identity, time.Duration) (int, error) {
	return 0, nil
}

func (d *database) Note(context.Context, driver.Ref, int64, string, string) error { return nil }
func (d *database) Pool() (db *sql.DB, dialect sqldialect.Dialect)                { return nil, dialect }

func (d *database) Rows(context.Context, string) ([]driver.Row, error) { return nil, nil }

func (d *database) Discards(context.Context, string) ([]driver.Letter, error) { return nil, nil }

func (d *database) LoadingDump(context.Context) (bool, error) { return false, nil }

func (d *database) LogHas(context.Context, driver.Row) (bool, error)             { return false, nil }
func (d *database) Invalidate(context.Context, driver.Ref, string, bool) error   { return nil }
func (d *database) ReadState(context.Context, func(viewstate.Store) error) error { return nil }
func (d *database) EditState(context.Context, func(viewstate.Store) error) error { return nil }
func (d *database) SkipStatement(viewstate.View, viewstate.KindFacts) string     { return "" }
func (d *database) StartHeartbeat(heartbeat.Options) func(error)                 { return func(error) {} }
func (d *database) Close() error                                                 { return nil }
