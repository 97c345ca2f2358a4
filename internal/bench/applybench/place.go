package applybench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/internal/sqldb/scratch"
	"github.com/waltz-log/waltz/waltz"
)

// kind has everything that differs between kinds of databases.
type kind struct {
	name   string
	openDB func(address string) (*sql.DB, error)
	tables []string
	open   func(ctx context.Context, log applier.Log, address string, way Way, o applier.Options) (view, error)
	byHand func(ctx context.Context, address string, way Way, partitions int) (hand, error)
}

// view is an applier on any kind of database.
type view interface {
	Run(ctx context.Context) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Close() error
}

// hand does the work with hand-written SQL. Calls for different partitions may be
// concurrent.
type hand interface {
	// apply applies a batch in one SQL transaction.
	apply(ctx context.Context, p waltz.Partition, rs []record) error
	// commit changes one row in one SQL transaction.
	commit(ctx context.Context) error
	close() error
}

// place is the schema, database or file that one run writes to. It has only the tables of
// the benchmark.
type place struct {
	*kind
	*scratch.Place
}

// dropMax is the longest time for dropping a place, even after an interrupt.
const dropMax = 30 * time.Second

// newPlace creates a place with empty tables.
func (k *kind) newPlace(ctx context.Context, address string) (*place, error) {
	at, err := scratch.New(ctx, address, "waltz_bench_", k.openDB)
	if err != nil {
		return nil, err
	}
	p := &place{k, at}
	if err := p.on(func(db *sql.DB) error { return executeAll(ctx, db, k.tables) }); err != nil {
		return nil, errors.Join(fmt.Errorf("make the tables in %s: %w", safeurl.Show(at.Address), err), p.close(ctx))
	}
	return p, nil
}

// close drops the place.
func (p *place) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropMax)
	defer cancel()
	return p.Drop(ctx)
}

func (p *place) on(do func(*sql.DB) error) error { return onDB(p.kind, p.Address, do) }

func onDB(k *kind, address string, do func(*sql.DB) error) error {
	db, err := k.openDB(address)
	if err != nil {
		return err
	}
	return errors.Join(do(db), db.Close())
}

func executeAll(ctx context.Context, db *sql.DB, statements []string) error {
	for _, s := range statements {
		if _, err := db.ExecContext(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error if the sums over the tables are not those that we want. keys is
// the table of business keys.
func (p *place) check(ctx context.Context, keys string, want sums) error {
	return p.on(func(db *sql.DB) error {
		var got sums
		err := db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM entry), (SELECT count(*) FROM `+keys+`), (SELECT count(*) FROM posting),
(SELECT count(*) FROM account), (SELECT coalesce(sum(amount_minor), 0) FROM entry),
(SELECT coalesce(sum(account_id * balance_minor), 0) FROM account), (SELECT coalesce(sum(transactions), 0) FROM account)`).
			Scan(&got.entries, &got.keys, &got.postings, &got.accounts, &got.moved, &got.weighed, &got.transactions)
		if err == nil && got != want {
			err = fmt.Errorf("the tables come to %+v, want %+v", got, want)
		}
		return err
	})
}

// The tables of business keys.
const (
	viewKeys = "waltz_keys" // the applier's
	handKeys = "hand_keys"  // the hand-written SQL's
)

// marks returns the statement that fills the hand-written SQL's table of high-water
// marks.
func marks() string {
	rows := make([]string, PartitionsMax)
	for p := range rows {
		rows[p] = fmt.Sprintf("(%d, -1)", p)
	}
	return "INSERT INTO hand_marks (partition_no, high_water_mark) VALUES " + strings.Join(rows, ", ")
}

// onView turns the results of a database package's OpenLog into a view.
func onView[Tx, S any](v *applier.Applier[Tx, S], err error) (view, error) {
	if err != nil {
		return nil, err
	}
	return v, nil
}
