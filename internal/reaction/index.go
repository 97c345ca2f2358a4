package reaction

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/internal/txn"
)

// Index finds the records of one service by the business keys that its view has stored. It knows as much of the log as the view does.
type Index struct {
	conn    sqltable.Conn
	dialect sqltable.Dialect
	service string
	// numbers has the number under which the keys of each partition are stored. They go into the queries as literals,
	// because MySQL uses no range of an index behind a column that comes from a join.
	numbers map[txn.Partition]string
	all     string // as a list
}

// OpenIndex returns the index of a service.
func OpenIndex(ctx context.Context, c sqltable.Conn, d sqltable.Dialect, service string) (*Index, error) {
	x := &Index{conn: c, dialect: d, service: service, numbers: map[txn.Partition]string{}}
	var p, number int64
	var all []string
	query := `SELECT ` + d.Quote("partition") + `, number FROM waltz_high_water_marks WHERE name = ? AND version = 1`
	err := x.each(ctx, query, []any{service}, []any{&p, &number}, func() {
		x.numbers[txn.Partition(p)] = strconv.FormatInt(number, 10)
		all = append(all, x.numbers[txn.Partition(p)])
	})
	if err == nil && all == nil {
		err = fmt.Errorf("the database has no service %q", service)
	}
	x.all = strings.Join(all, ",")
	return x, err
}

// each scans the rows of a query into the same places, and calls row after each.
func (x *Index) each(ctx context.Context, query string, args, into []any, row func()) error {
	err := x.conn.Query(ctx, x.dialect.Placeholders(query), args, func(rows sqltable.Scanner) error {
		for rows.Next() {
			if err := rows.Scan(into...); err != nil {
				return err
			}
			row()
		}
		return rows.Err()
	})
	if err != nil {
		return fmt.Errorf("read the state of reactions: %w", err)
	}
	return nil
}

// argument returns a key in the type of its column.
func (x *Index) argument(key string) any {
	if x.dialect == sqltable.SQLite {
		return key
	}
	return []byte(key)
}

// between calls found for the keys from one text to another, both included. end ends the query.
func (x *Index) between(ctx context.Context, numbers, from, to, end string, found func(key string, id txn.ID)) error {
	if numbers == "" {
		return nil
	}
	var key []byte
	var id int64
	query := `SELECT business_key, transaction_id FROM waltz_keys WHERE number IN (` + numbers + `) AND business_key BETWEEN ? AND ? ` + end
	return x.each(ctx, query, []any{x.argument(from), x.argument(to)}, []any{&key, &id}, func() { found(string(key), txn.ID(id)) })
}

// LastClaim returns the transaction with the last claim of a lane, or None.
func (x *Index) LastClaim(ctx context.Context, l Lane) (txn.ID, error) {
	last, prefix := txn.None, l.prefix(claimPrefix)
	err := x.between(ctx, x.numbers[l.Partition], prefix, prefix+beyond, "ORDER BY business_key DESC LIMIT 1", func(_ string, id txn.ID) { last = id })
	return last, err
}

// LastRequests returns the transactions with the last requests of operators for a lane, in their order.
func (x *Index) LastRequests(ctx context.Context, l Lane, limit int) (all []txn.ID, _ error) {
	prefix := l.prefix(askPrefix)
	err := x.between(ctx, x.numbers[l.Partition], prefix, prefix+beyond, "ORDER BY business_key DESC LIMIT "+strconv.Itoa(limit), func(_ string, id txn.ID) {
		all = append(all, id)
	})
	slices.Sort(all)
	return all, err
}

// Names returns the reactions that have ever begun in a partition.
func (x *Index) Names(ctx context.Context, p txn.Partition) (all []string, err error) {
	prefix := claimPrefix + x.service + ":"
	for from := prefix; from != "" && err == nil; {
		at := from
		from = ""
		err = x.between(ctx, x.numbers[p], at, prefix+beyond, "ORDER BY business_key LIMIT 1", func(key string, _ txn.ID) {
			name, _, _ := strings.Cut(key[len(prefix):], ":")
			all, from = append(all, name), max(key+" ", prefix+name+":"+beyond)
		})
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
	scan := func(of, numbers string) error {
		return x.between(ctx, numbers, l.key(of, int64(r.First)), l.key(of, int64(r.Last))+beyond, "", func(key string, _ txn.ID) {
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
