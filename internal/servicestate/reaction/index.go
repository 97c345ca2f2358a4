package reaction

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Index finds the records of one service by the business keys that its view has stored. It knows as much of the log as the view does.
type Index struct {
	// Conn and Dialect are those with which it was opened. They show the service's rows, too.
	Conn    sqltable.Conn
	Dialect sqldialect.Dialect

	store   viewstate.Store
	service string
	numbers map[txn.Partition][]viewstate.Number // under which the keys of each partition are stored: one each
	all     []viewstate.Number
	set     partset.Set
	marks   map[txn.Partition]txn.ID
}

// OpenIndex returns the index of a service.
func OpenIndex(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, service string) (*Index, error) {
	x := &Index{Conn: c, Dialect: d, store: viewstate.On(c, d), service: service, numbers: map[txn.Partition][]viewstate.Number{}}
	marks, err := x.store.Positions(ctx, viewstate.Service(service))
	if err == nil && len(marks) == 0 {
		err = fmt.Errorf("the database has no service %q", service)
	}
	x.marks = make(map[txn.Partition]txn.ID, len(marks))
	for _, m := range marks {
		x.marks[m.Partition] = m.HighWaterMark
		x.numbers[m.Partition] = []viewstate.Number{m.Number}
		x.all = append(x.all, m.Number)
		x.set = append(x.set, m.Partition)
	}
	return x, err
}

// Of returns an index of another service's records, whose keys the view stores, too. It knows only the view's partitions.
func (x *Index) Of(service string) *Index {
	other := *x
	other.service = service
	return &other
}

// Service returns the service whose records the index finds.
func (x *Index) Service() string { return x.service }

// Set returns the partitions that the view has.
func (x *Index) Set() partset.Set { return x.set }

// Mark returns the high-water mark that a partition had when the index was opened. It holds for all
// later answers if the connection reads one snapshot.
func (x *Index) Mark(p txn.Partition) txn.ID {
	if mark, ok := x.marks[p]; ok {
		return mark
	}
	return txn.None
}

// each calls found for the keys of some partitions that have a prefix.
func (x *Index) each(ctx context.Context, numbers []viewstate.Number, prefix string, found func(key string, id txn.ID)) error {
	return x.store.Keys(ctx, viewstate.KeyRange{Numbers: numbers, From: prefix, To: prefix + beyond}, found)
}

// last calls found for the last keys of a partition that have a prefix, the greatest first.
func (x *Index) last(ctx context.Context, p txn.Partition, prefix string, limit int, found func(key string, id txn.ID)) error {
	r := viewstate.KeyRange{Numbers: x.numbers[p], From: prefix, To: prefix + beyond, Limit: limit, Descending: true}
	return x.store.Keys(ctx, r, found)
}

// lastID returns the transaction with the greatest key of a partition that has a prefix, or None.
func (x *Index) lastID(ctx context.Context, p txn.Partition, prefix string) (txn.ID, error) {
	last := txn.None
	err := x.last(ctx, p, prefix, 1, func(_ string, id txn.ID) { last = id })
	return last, err
}

// LastClaim returns the transaction with the last claim of a lane, or None.
func (x *Index) LastClaim(ctx context.Context, l Lane) (txn.ID, error) {
	return x.lastID(ctx, l.Partition, l.prefix(claimPrefix))
}

// LastRequests returns the transactions with the last requests of operators for a lane, in their order.
func (x *Index) LastRequests(ctx context.Context, l Lane, limit int) (all []txn.ID, _ error) {
	err := x.last(ctx, l.Partition, l.prefix(askPrefix), limit, func(_ string, id txn.ID) {
		all = append(all, id)
	})
	slices.Sort(all)
	return all, err
}

// Names returns the reactions of [Index.Lanes].
func (x *Index) Names(ctx context.Context, p txn.Partition) ([]string, error) {
	lanes, err := x.Lanes(ctx, p)
	return xslices.Map(lanes, func(l Lane) string { return l.Reaction }), err
}

// Lanes returns the lanes that the service has ever begun or adopted in a partition.
func (x *Index) Lanes(ctx context.Context, p txn.Partition) ([]Lane, error) {
	prefixes, err := x.prefixes(ctx, p, claimPrefix, ":")
	if err != nil {
		return nil, err
	}
	return x.claimed(ctx, p, prefixes...)
}

// AllLanes returns the lanes of all services in a partition, unless their keys have expired in this view.
func (x *Index) AllLanes(ctx context.Context, p txn.Partition) ([]Lane, error) {
	return x.claimed(ctx, p, claimPrefix)
}

// claimed returns the lanes whose claims have keys with some prefixes. It reads one key of each lane.
func (x *Index) claimed(ctx context.Context, p txn.Partition, prefixes ...string) (all []Lane, err error) {
	for _, prefix := range prefixes {
		for from := prefix; from != "" && err == nil; {
			next := viewstate.KeyRange{Numbers: x.numbers[p], From: from, To: prefix + beyond, Limit: 1}
			from = ""
			err = x.store.Keys(ctx, next, func(key string, _ txn.ID) {
				l, _ := LaneOf(key, p)
				all = append(all, l)
				from = max(key+" ", claimPrefix+l.Service+":"+l.Reaction+":"+beyond)
			})
		}
	}
	return all, err
}

// Rounds says how many rounds of attempts have ended for some tasks: one for each time that it was set aside. With an outcome,
// it is [Ended].
type Rounds map[Task]int

// Ended stands for all rounds.
const Ended = math.MaxInt

// Rounds returns the rounds of a lane's causes in a range. With anywhere, their outcomes may be in other partitions.
func (x *Index) Rounds(ctx context.Context, l Lane, r Range, anywhere bool) (Rounds, error) {
	rounds, here := Rounds{}, x.numbers[l.Partition]
	scan := func(of string, numbers []viewstate.Number) error {
		keys := viewstate.KeyRange{Numbers: numbers, From: l.key(of, int64(r.First)), To: l.key(of, int64(r.Last)) + beyond}
		return x.store.Keys(ctx, keys, func(key string, _ txn.ID) {
			if t, round, ok := parseKey(key); ok && of == donePrefix {
				rounds[t] = Ended
			} else if ok {
				rounds[t] = max(rounds[t], round+1)
			}
		})
	}
	if err := scan(asidePrefix, here); err != nil {
		return nil, err
	}
	if anywhere {
		here = x.all
	}
	return rounds, scan(donePrefix, here)
}
