package service_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type reserved struct {
	Name, Note, Color string
	Price             int
	Until             time.Time
	Seats             *int
}

// No value stops the service, and each one that fits is committed, in whatever order they come.
func TestValuesThatDoNotFit(t *testing.T) {
	for server, tables := range map[string][]string{
		"postgresql": {`CREATE TYPE color AS ENUM ('red', 'blue')`, `CREATE TABLE r (name VARCHAR(5), note TEXT, color color, price INT, ends TIMESTAMPTZ, seats SMALLINT NOT NULL)`},
		"mariadb":    {`CREATE TABLE r (name VARCHAR(5) CHARSET latin1, note TEXT CHARSET utf8mb3, color ENUM('red', 'blue'), price INT, ends DATETIME(6), seats SMALLINT NOT NULL)`},
	} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			o := newOwnDB(t, server)
			s := o.start(o.options(waltztest.New(t, 16), tables...), service.On("reserved", func(ctx context.Context, tx service.Tx, v reserved) error {
				return tx.Exec(ctx, o.sql(`INSERT INTO r VALUES ($1, $2, $3, $4, $5, $6)`), v.Name, v.Note, v.Color, v.Price, v.Until, v.Seats)
			}, service.ChangesNothing[reserved]()))
			committed := 0
			for n, c := range []struct {
				change    func(*reserved)
				refusedBy string
			}{
				{func(*reserved) {}, ""},
				{func(r *reserved) { r.Name = "é€" }, ""},
				{func(r *reserved) { r.Name = "Łód" }, "mariadb"},
				{func(r *reserved) { r.Name = "ada        " }, ""},
				{func(r *reserved) { r.Name = "secret" }, "mariadb postgresql"},
				{func(r *reserved) { r.Note = "Łódź" + strings.Repeat(".", 5000) }, ""},
				{func(r *reserved) { r.Note = "😀" }, "mariadb"},
				{func(r *reserved) { r.Note = "a\x00" }, "postgresql"},
				{func(r *reserved) { r.Color = "tan" }, "mariadb postgresql"},
				{func(r *reserved) { r.Price = 2_000_000_000 }, ""},
				{func(r *reserved) { r.Price = 3_000_000_000 }, "mariadb postgresql"},
				{func(r *reserved) { r.Price = -1 << 31 }, ""},
				{func(r *reserved) { r.Price = -1<<31 - 1 }, "mariadb postgresql"},
				{func(r *reserved) { r.Until = time.Time{} }, "mariadb"},
				{func(r *reserved) { r.Seats = new(40_000) }, "mariadb postgresql"},
				{func(r *reserved) { r.Seats = nil }, "mariadb postgresql"},
			} {
				v := reserved{"ada", "", "red", 1, time.Unix(2e9, 0), new(1)}
				c.change(&v)
				_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(v) })
				if !strings.Contains(c.refusedBy, server) {
					require.NoError(t, err, n)
					committed++
					continue
				}
				require.Equal(t, service.CodeInvalid, s.CodeOf(err), "%d: %v", n, err)
				require.NotRegexp(t, "secret|3000000000", err.Error()+o.warnings.String())
			}
			require.NoError(t, s.CatchUp(t.Context()))
			require.Equal(t, committed, o.number(`SELECT count(*) FROM r`), "rehearsals leave nothing")
		})
	}
}

// Ordinary values are not rehearsed, and growing ones seldom. A rehearsal has the real handle.
func TestRehearsalsAreRare(t *testing.T) {
	for off, want := range map[bool]int{false: 2, true: 0} {
		o := newOwnDB(t, "postgresql")
		options := o.options(waltztest.New(t, 1), `CREATE TABLE payments (account TEXT, amount BIGINT)`)
		options.NoRehearsals = off
		var rehearsed atomic.Int32
		s := o.start(options, service.On("paid", func(ctx context.Context, tx service.Tx, v paid) error {
			if _, err := tx.Native().(*postgres.Tx).Exec(ctx, `INSERT INTO payments VALUES ($1, $2)`, v.Account, v.Amount); err != nil || tx.ID < 1000 {
				return err
			}
			rehearsed.Add(1)
			return nil
		}, service.ChangesNothing[paid]()))
		for n := range 40 {
			require.Equal(t, service.CodeOK, codeOfPut(t, s, paid{"Łódź 😀", n * 200_000_000}))
		}
		require.EqualValues(t, want, rehearsed.Load())
	}
}

// Only a value that does not fit refuses a transaction, and not what else may go wrong in a rehearsal.
func TestFailedRehearsalLetsPass(t *testing.T) {
	for _, server := range []string{"postgresql", "mariadb"} {
		o := newOwnDB(t, server)
		s := o.start(o.options(waltztest.New(t, 1), `CREATE TABLE once (n INT PRIMARY KEY)`), service.On("paid", func(ctx context.Context, tx service.Tx, v paid) error {
			switch {
			case tx.ID < 1000:
				return nil
			case v.Account == "panic":
				panic("in a rehearsal")
			}
			return tx.Exec(ctx, `INSERT INTO once VALUES (1), (1)`)
		}, service.ChangesNothing[paid]()))
		for _, account := range []string{"panic", "duplicate"} {
			require.Equal(t, service.CodeOK, codeOfPut(t, s, paid{account, 1 << 40}))
		}
	}
}

// A dry run that loses its connection, as in a failover, has learned nothing about the value.
func TestInterruptedDryRun(t *testing.T) {
	for server, connection := range map[string]struct{ id, kill string }{
		"postgresql": {`SELECT pg_backend_pid()`, `SELECT pg_terminate_backend(%d, 60000)`},
		"mariadb":    {`SELECT CONNECTION_ID()`, `KILL %d`},
	} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			o := newOwnDB(t, server)
			options := o.options(waltztest.New(t, 1), `CREATE TABLE payments (amount BIGINT)`)
			var interrupted atomic.Bool
			s := o.start(options, service.On("paid", func(ctx context.Context, tx service.Tx, _ paid) error {
				if tx.ID < 1000 || !interrupted.Load() {
					return nil
				}
				var id int64
				if err := tx.QueryRow(ctx, connection.id).Scan(&id); err != nil {
					return err
				}
				if _, err := o.db.ExecContext(ctx, fmt.Sprintf(connection.kill, id)); err != nil {
					return err
				}
				return tx.QueryRow(ctx, connection.id).Scan(&id)
			}, service.ChangesNothing[paid]()))
			interrupted.Store(true)
			require.Equal(t, service.CodeUnavailable, codeOfPut(t, s, paid{"ada", 1 << 40}))
			interrupted.Store(false)
			require.Equal(t, service.CodeOK, codeOfPut(t, s, paid{"ada", 1 << 40}))
		})
	}
}

// Twenty first decisions race on an entity whose Changes is forgotten. An entity that never changes needs none.
func TestForgottenChangeIsRefused(t *testing.T) {
	for _, server := range []string{"sqlite", "postgresql", "mariadb"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			p, log := newPurse(t, server, "VARCHAR(40)", ""), waltztest.New(t, 1)
			count, limit := p.entityOf("count", `SELECT count(*) FROM payments WHERE account <> $1`), p.entityOf("limit", `SELECT n FROM limits WHERE name = $1`)
			options := p.options(log, p.table, `CREATE TABLE limits (name VARCHAR(9), n INT)`, `INSERT INTO limits VALUES ('all', 2)`)
			instances := []*service.Service{p.start(options, p.event()), p.start(options, p.event())}
			race := func(e *service.Entity[string, int], check func(s *service.Service, err error) error) {
				var callers sync.WaitGroup
				for n := range 20 {
					callers.Go(func() {
						s := instances[n%2]
						_, err := s.Decide(t.Context(), "", func(d *service.Decision) error {
							_, err := e.Read(d, "all")
							return cmp.Or(err, d.Put(paid{fmt.Sprint(n), 1}))
						})
						if err = check(s, err); err != nil {
							t.Error(err)
						}
					})
				}
				callers.Wait()
			}
			race(count, func(s *service.Service, err error) error {
				if s.CodeOf(err) == service.CodeInternal && strings.Contains(err.Error(), `the kind "paid" changes the entity "count", and does not say so`) {
					return nil
				}
				return errors.Join(errors.New("it was not refused with the remedy"), err)
			})
			race(limit, func(_ *service.Service, err error) error { return err })
			require.NoError(t, instances[0].CatchUp(t.Context()))
			require.Equal(t, 20, p.number(`SELECT count(*) FROM payments`))
			require.Equal(t, len(instances), strings.Count(p.warnings.String(), "no kind names"))
		})
	}
}
