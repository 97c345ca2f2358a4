package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// The bank with its own SQL, for SQLite and PostgreSQL.
const createPurses = `CREATE TABLE IF NOT EXISTS purses (id TEXT PRIMARY KEY, balance INT NOT NULL)`

func loadPurse(ctx context.Context, v service.View, id string) (n int32, err error) {
	err = v.QueryRow(ctx, `SELECT balance FROM purses WHERE id = $1`, id).Scan(&n)
	return n, err
}

func fundPurse(ctx context.Context, tx service.Tx, f funded) error {
	return tx.Exec(ctx, `INSERT INTO purses (id, balance) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET balance = purses.balance + excluded.balance`, f.Wallet, f.Amount)
}

func purseOf(f funded) string { return f.Wallet }

func fundedOn[V any](e *service.Entity[string, V]) service.Event {
	return service.On("funded", fundPurse, service.Changes(e, purseOf))
}

var purses = service.NewEntity("purse", loadPurse)

func withdrawing(e *service.Entity[string, int32], id string, n int32) func(*service.Decision) error {
	return func(d *service.Decision) error {
		balance, _ := e.Read(d, id)
		return putIf(d, balance >= n, funded{id, -n})
	}
}

func TestSecondPut(t *testing.T) {
	r := onSQLite(t, 1).tables(createPurses).start(fundedOn(purses), onSent)
	require.ErrorContains(t, r.do(func(d *service.Decision) error {
		for _, id := range []string{"a", "b"} {
			if err := withdrawing(purses, id, 0)(d); err != nil {
				return err
			}
		}
		return nil
	}), "can commit only one transaction")
	require.ErrorContains(t, r.do(func(d *service.Decision) error { return errors.Join(d.Put(funded{"a", 1}), d.Put(funded{"b", 2})) }), "only one transaction")
	require.Empty(t, r.rows(2, `SELECT id, balance FROM purses`))

	r = onSQLite(t, 1).start(bank...)
	require.ErrorContains(t, r.do(func(d *service.Decision) error { return errors.Join(d.Put(funded{"a", 1}), d.Put(funded{"b", 2})) }), "only one transaction")
}

func TestAnEntityThatIsDeclaredTwice(t *testing.T) {
	type charged funded
	again := service.NewEntity("purse", loadPurse)
	onCharged := service.On("charged", func(ctx context.Context, tx service.Tx, c charged) error { return fundPurse(ctx, tx, funded(c)) },
		service.Changes(again, func(c charged) string { return c.Wallet }))
	for _, events := range [][]service.Event{{fundedOn(purses)}, {fundedOn(purses), onCharged}} {
		r := onSQLite(t, 1).tables(createPurses).start(events...)
		r.put(funded{"x", 100})
		require.NoError(t, r.do(withdrawing(again, "x", 100)))
		require.ErrorIs(t, r.do(withdrawing(again, "x", 100)), errors.Unwrap(errNo))
	}
}

func TestGetInADecisionTakesTheLock(t *testing.T) {
	r := onSQLite(t, 4).tables(createPurses).start(fundedOn(purses))
	r.put(funded{"x", 100})
	require.Equal(t, 1, race(t, []*running{r}, 20, func(d *service.Decision, _ int) error {
		if _, err := purses.Get(d.Context(), r.Service, "x"); err != nil {
			return err
		}
		balance, err := purses.Get(d.Context(), r.Service, "x")
		if err != nil {
			return err
		}
		return errors.Join(d.Put(funded{"x", -100}), map[bool]error{true: errNo}[balance < 100])
	}))
}

func TestTwoNamesInTwoServices(t *testing.T) {
	s, plural := onSQLite(t, 1).tables(createPurses), service.NewEntity("purses", loadPurse)
	s.start(fundedOn(purses)).put(funded{"x", 100})
	other := s.emptied().named("other").start(fundedOn(plural))
	other.put()
	require.ErrorContains(t, other.do(withdrawing(plural, "x", 100)), "give the entity the same name in all services")
}

func TestAMissingRowInASecondQuery(t *testing.T) {
	type purse struct {
		ID      string
		Balance int32
	}
	noted := service.NewEntity("purse", func(ctx context.Context, v service.View, id string) (p purse, err error) {
		p.ID = id
		if p.Balance, err = loadPurse(ctx, v, id); err == nil {
			_, err = loadPurse(ctx, v, "note on "+id)
		}
		return p, err
	})
	r := onSQLite(t, 1).tables(createPurses).start(fundedOn(noted))
	p, err := noted.Get(t.Context(), r.Service, "x")
	require.NoError(t, err)
	require.Zero(t, p)
	r.put(funded{"x", 5})
	_, err = noted.Get(t.Context(), r.Service, "x")
	require.ErrorContains(t, err, "has found a part of the value")
}

// The entity's function declines if there is no row. That must not come from tables that are behind.
func TestNoDeclineFromOldTables(t *testing.T) {
	known := service.NewEntity("purse", func(ctx context.Context, v service.View, id string) (int32, error) {
		n, err := loadPurse(ctx, v, id)
		if errors.Is(err, sql.ErrNoRows) {
			err = errNo
		}
		return n, err
	})
	r := onSQLite(t, 1).tables(createPurses).start(service.On("funded", fundPurse, service.Updates(known, purseOf, func(n int32, f funded) int32 { return n + f.Amount })))
	for i := range 50 {
		require.NoError(t, r.tryPut(funded{fmt.Sprint(i), 100}))
		require.NoError(t, r.do(withdrawing(known, fmt.Sprint(i), 1)))
	}
	require.Equal(t, service.CodeDeclined, r.CodeOf(r.do(withdrawing(known, "nobody", 0))))
}

func TestRequestsDoNotEndAQuarantine(t *testing.T) {
	s := onSQLite(t, 1).tables(`CREATE TABLE purses (id TEXT PRIMARY KEY, balance INT CHECK (balance >= 0))`)
	s.Policy = options(s.log, nil).Policy
	r := s.start(fundedOn(purses))
	for i := range 110 {
		require.NoError(t, r.tryPut(funded{fmt.Sprint(i), -1}))
	}
	r.put(funded{"x", 1})
	require.NoError(t, r.do(withdrawing(purses, "x", 1)))
}
