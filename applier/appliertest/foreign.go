package appliertest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// family creates a table whose rows refer to each other. Its handler inserts the row Account, with the
// parent Amount. The row 0 exists.
func (s *suite[Tx, S]) family() applier.Handler[Tx] {
	s.exec("CREATE TABLE family (id bigint PRIMARY KEY, parent bigint, FOREIGN KEY (parent) REFERENCES family (id))")
	s.exec("INSERT INTO family VALUES (0, NULL)")
	return applier.On(posted, func(ctx context.Context, tx Tx, r waltz.Record[posting]) error {
		return s.Exec(ctx, tx, "INSERT INTO family VALUES (?, ?)", r.Value.Account, r.Value.Amount)
	})
}

// chain appends n rows to the partitions in turn. Each is the child of the one before it.
func (s *suite[Tx, S]) chain(n int64) {
	for id := range n {
		s.append(waltz.Partition(id)%waltz.Partition(s.log.Partitions()), posted, posting{Account: id + 1, Amount: id}, "")
	}
}

// clocked is a log whose feeds show other times.
type clocked struct {
	*Log
	clock func(waltz.Committed) time.Time
}

func (l clocked) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	feed, err := l.Log.Subscribe(ctx, o)
	return clockedFeed{feed, l.clock}, err
}

type clockedFeed struct {
	driver.Feed
	clock func(waltz.Committed) time.Time
}

func (f clockedFeed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	b, err := f.Feed.Next(ctx, most)
	for i, c := range b.Transactions {
		b.Transactions[i].Time = f.clock(c)
	}
	return b, err
}

func (s *suite[Tx, S]) openClocked(o applier.Options, h applier.Handler[Tx], clock func(waltz.Committed) time.Time) *instance[Tx, S] {
	a, err := applier.Open(s.Context(), clocked{s.log, clock}, s.connect(), o, h)
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, a.Close()) })
	return &instance[Tx, S]{Applier: a, s: s}
}

func (s *suite[Tx, S]) parentsComeLate() {
	h, noon := s.family(), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	s.log = NewLog("log-1", 3)
	s.chain(9)
	o := s.options()
	o.OwnTables = true // each version begins with empty tables
	for name, clock := range map[string]func(waltz.Committed) time.Time{
		"hours apart": func(c waltz.Committed) time.Time {
			return noon.Add(time.Duration(3*int(c.ID)+int(c.Partition)) * time.Hour)
		},
		"equal times": func(waltz.Committed) time.Time { return noon },
		"clocks differ": func(c waltz.Committed) time.Time {
			return noon.Add(time.Duration(int(c.ID)-100*int(c.Partition)) * time.Millisecond)
		},
	} {
		o.Version++
		i := s.openClocked(o, h, clock).start()
		i.reach()
		i.stop()
		require.EqualValues(s, 10, s.count("SELECT count(*) FROM family"), name)
		s.exec("UPDATE family SET parent = NULL")
		s.exec("DELETE FROM family WHERE id > 0")
	}
}

// Both partitions have a row without a parent, at the same time. They must not wait for each other.
func (s *suite[Tx, S]) orphans() {
	h, o := s.family(), s.options()
	o.Policy = applier.PolicyDeadLetter
	s.chain(2)
	s.append(0, posted, posting{Account: 10, Amount: 666}, "")
	s.append(1, posted, posting{Account: 11, Amount: 666}, "")
	s.append(1, posted, posting{Account: 12, Amount: 1}, "")
	s.append(0, posted, posting{Account: 13, Amount: 12}, "")
	now := time.Now()
	s.openClocked(o, h, func(c waltz.Committed) time.Time { return now.Add(time.Duration(c.ID) * time.Microsecond) }).start().reach()
	require.EqualValues(s, 2, s.count("SELECT count(*) FROM waltz_dead_letters"))
	require.EqualValues(s, 1+2+12+13, s.count("SELECT sum(id) FROM family"))
}

// The partition of the parent stops while the child waits. The child is not to blame.
func (s *suite[Tx, S]) parentStops() {
	h, o := s.family(), s.options()
	o.Policy = applier.PolicyDeadLetter
	s.append(0, posted, posting{Account: 1}, "")
	s.append(1, posted, posting{Account: 2, Amount: 1}, "")
	db := &faulty[Tx, S]{Database: s.connect()}
	tries, waiting := 0, make(chan struct{})
	waits := sync.OnceFunc(func() { close(waiting) })
	defer waits()
	db.set(func(step *driver.Step[Tx], apply func() error) error {
		if step.Partition == 0 {
			<-waiting
			return trouble(applier.ClassConfiguration)
		}
		if tries++; tries == 5 {
			waits()
		}
		return apply()
	})
	stopped, is := errors.AsType[*applier.TransactionError](s.openOn(db, o, h).start().stopped())
	require.True(s, is)
	require.Equal(s, waltz.Partition(0), stopped.Partition)
	require.Equal(s, waltz.None, s.mark(1))
}

// leasing is a database that gives an instance the lease of only one partition.
type leasing[Tx, S any] struct {
	driver.Database[Tx, S]
	only waltz.Partition
}

func (l leasing[Tx, S]) Acquire(ctx context.Context, ref driver.Ref, owner string, lease time.Duration) (driver.Row, bool, error) {
	if ref.Partition == l.only {
		return l.Database.Acquire(ctx, ref, owner, lease)
	}
	row, err := l.Read(ctx, ref)
	return row, false, err
}

// Each partition is applied by another instance, which can't see that the other one waits.
func (s *suite[Tx, S]) parentsElsewhere() {
	h, o := s.family(), s.options()
	o.Mode, o.Policy = applier.ModeLease, applier.PolicyDeadLetter
	s.chain(4)
	s.append(0, posted, posting{Account: 10, Amount: 666}, "")
	s.append(1, posted, posting{Account: 11, Amount: 666}, "")
	var i *instance[Tx, S]
	for p, name := range []string{"first", "second"} {
		o.Instance = name
		i = s.openOn(leasing[Tx, S]{s.connect(), waltz.Partition(p)}, o, h).start()
	}
	i.reach()
	require.EqualValues(s, 2, s.count("SELECT count(*) FROM waltz_dead_letters"))
	require.EqualValues(s, 1+2+3+4, s.count("SELECT sum(id) FROM family"))
}
