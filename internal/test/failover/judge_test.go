package failover

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// judge compares the primary's tables and the reports with the replay.
type judge struct {
	fleet  *fleet
	load   *load
	replay *replay

	// These return URLs on the present primary, without the address that moves.
	bankDB, sinkDB func() string

	hasNotes bool // the bank's release has that table
}

// await waits until each condition has held once, or a program has ended.
func (j *judge) await(ctx context.Context, conditions ...func(context.Context) error) error {
	alive := func() bool { return len(j.fleet.ended()) == 0 }
	var waiting errgroup.Group
	for _, condition := range conditions {
		waiting.Go(func() error { return until(ctx, alive, condition) })
	}
	return waiting.Wait()
}

// commit waits until each instance has committed a new request of each kind, and for each account.
// It returns the new cards.
func (j *judge) commit(ctx context.Context) (cards []string, err error) {
	var sends []func(context.Context) error
	for _, bank := range j.fleet.banks {
		card := j.load.freeCard()
		cards = append(cards, card.key)
		requests := []request{card}
		for id := range int64(accountCount) {
			requests = append(requests, j.load.booking(id, 1))
		}
		if j.hasNotes {
			requests = append(requests, j.load.note())
		}
		for _, r := range requests {
			sends = append(sends, func(ctx context.Context) error { return j.load.send(ctx, bank, r) })
		}
	}
	return cards, j.await(ctx, sends...)
}

// awaitApplied is like commit, and waits until the primary's tables and all reports have come that far.
func (j *judge) awaitApplied(ctx context.Context) (cards []string, err error) {
	if cards, err = j.commit(ctx); err != nil {
		return nil, err
	}
	if err := j.replay.catchUp(ctx); err != nil {
		return nil, err
	}
	return cards, j.await(ctx, j.sources(j.notBehind)...)
}

// awaitProgress waits until decisions, appliers, reads and timers work.
func (j *judge) awaitProgress(ctx context.Context) error {
	cards, err := j.awaitApplied(ctx)
	if err != nil {
		return err
	}
	// The first time, a report may have got the new rows from an old primary that still took writes.
	if _, err := j.awaitApplied(ctx); err != nil {
		return err
	}
	return j.await(ctx, func(ctx context.Context) error { return errors.Join(j.replay.catchUp(ctx), j.fired(cards)) })
}

func (j *judge) fired(cards []string) error {
	for _, id := range cards {
		if !j.replay.expired(id) {
			return fmt.Errorf("the timer of card %s has not fired", id)
		}
	}
	return nil
}

func (j *judge) notBehind(got balances) error {
	for id, want := range j.replay.accounts {
		if got[id].Bookings < want.Bookings {
			return fmt.Errorf("account %d has %d of %d bookings", id, got[id].Bookings, want.Bookings)
		}
	}
	return nil
}

// sources returns a check for each table and report that has the balances.
func (j *judge) sources(compare func(balances) error) (checks []func(context.Context) error) {
	add := func(name string, read func(context.Context) (balances, error)) {
		checks = append(checks, func(ctx context.Context) error {
			got, err := read(ctx)
			if err == nil {
				err = compare(got)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
	}
	add("the bank's table", func(ctx context.Context) (balances, error) {
		return selectBalances(ctx, j.bankDB(), "SELECT id, balance, bookings FROM accounts")
	})
	add("the sink's view", func(ctx context.Context) (balances, error) {
		return selectBalances(ctx, j.sinkDB(), "SELECT account, balance, bookings FROM balances")
	})
	for name, url := range j.fleet.reports() {
		add("the report of "+name, func(ctx context.Context) (balances, error) { return getBalances(ctx, url) })
	}
	return checks
}

// checkLog checks that the log breaks no rule of the bank, and has each acknowledged request.
func (j *judge) checkLog(ctx context.Context) error {
	acknowledged := j.load.acknowledgedKeys()
	if err := j.replay.catchUp(ctx); err != nil {
		return err
	}
	for _, key := range acknowledged {
		if !j.replay.keys[key] {
			return fmt.Errorf("request %s was acknowledged, and is not in the log", key)
		}
	}
	if broken := j.replay.broken; len(broken) > 0 {
		return fmt.Errorf("%d transactions break a rule, first %w", len(broken), broken[0])
	}
	return nil
}

// checkViews checks that all timers have fired, and that tables and reports equal the replay. That
// becomes true some time after the load has stopped.
func (j *judge) checkViews(ctx context.Context) error {
	if err := j.replay.catchUp(ctx); err != nil {
		return err
	}
	err := errors.Join(
		j.fired(slices.Collect(maps.Keys(j.replay.cards))),
		checkRows(ctx, j.replay.bookings, j.sinkDB(), "SELECT id, amount, applied FROM bookings"),
		checkRows(ctx, j.replay.cards, j.bankDB(), "SELECT id, number, CASE WHEN expires IS NULL THEN 1 ELSE 0 END FROM cards"),
	)
	for _, check := range j.sources(func(got balances) error { return equal(j.replay.accounts, got) }) {
		err = errors.Join(err, check(ctx))
	}
	if j.hasNotes {
		err = errors.Join(err, checkRows(ctx, j.replay.notes, j.bankDB(), "SELECT id, 0, 0 FROM notes"))
	}
	return err
}

func checkRows(ctx context.Context, want map[string]columns, address, query string) error {
	got, err := selectRows[string](ctx, address, query)
	if err == nil {
		err = equal(want, got)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", query, err)
	}
	return nil
}

func equal[K, V comparable](want, got map[K]V) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d rows, but the log gives %d", len(got), len(want))
	}
	for key, row := range got {
		if wanted, found := want[key]; !found || row != wanted {
			return fmt.Errorf("row %v is %v, but the log gives %v", key, row, wanted)
		}
	}
	return nil
}

func selectBalances(ctx context.Context, address, query string) (balances, error) {
	rows, err := selectRows[int64](ctx, address, query)
	accounts := balances{}
	for id, row := range rows {
		accounts[id] = account{row[0], row[1]}
	}
	return accounts, err
}

// selectRows runs a query that returns a key and two numbers.
func selectRows[K comparable](ctx context.Context, address, query string) (map[K]columns, error) {
	all := map[K]columns{}
	return all, sqldb.With(address, func(db *sql.DB) error {
		rows, err := db.QueryContext(ctx, query)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var key K
			var row columns
			if err := rows.Scan(&key, &row[0], &row[1]); err != nil {
				return err
			}
			if _, twice := all[key]; twice {
				return fmt.Errorf("row %v is there twice", key)
			}
			all[key] = row
		}
		return rows.Err()
	})
}
