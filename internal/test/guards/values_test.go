package guards

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const createDebts = `CREATE TABLE debts (card BIGINT PRIMARY KEY, dollars BIGINT NOT NULL, note VARCHAR(10))`

type debtValue = applier.Value[any, int64, int64]

func newDebts() *debtValue { return applier.NewValue[any, int64, int64]("debts", "dollars") }

var debts = newDebts()

func addDebt(c *applier.Changes[int64, int64], ch charge) {
	c.Update(ch.Card, func(old int64) int64 { return old + ch.Dollars })
}

func (s *site) withDebts(more ...applier.Handler[any]) *site {
	s.exec(createDebts)
	s.handlers = append(more, debts.On(charged, addDebt))
	return s
}

var errOverLimit = errors.New("over the limit")

// within charges a card if its debt stays within a limit.
func within(v *debtValue, limit int64, c charge) execute {
	return func(ctx context.Context, _ query, b *txcontext.Builder) error {
		debt, err := v.Get(ctx, c.Card)
		if err != nil {
			return err
		}
		if debt+c.Dollars > limit {
			return txcontext.Decline(errOverLimit)
		}
		return charged.Put(b, c)
	}
}

// sees returns the debt on which a decision about a card rests.
func (in *instance) sees(v *debtValue, card int64) (debt int64) {
	in.t.Helper()
	err := in.try(func(ctx context.Context, _ query, _ *txcontext.Builder) (err error) {
		if debt, err = v.Get(ctx, card); err != nil {
			return err
		}
		return txcontext.Decline(errOverLimit)
	})
	require.ErrorIs(in.t, err, errOverLimit)
	return debt
}

// awaitMemory waits until a decision on the card 99 has seen a transaction that the tables lacked afterwards.
func (s *site) awaitMemory(in *instance, v *debtValue) {
	s.t.Helper()
	touch := work{execute: within(v, math.MaxInt32, charge{Card: 99}), hasty: true}
	poll.Eventually(s.t, func() bool {
		for range 3 { // an idle view applies the first one at once
			_, err := in.run(touch)
			require.NoError(s.t, err)
		}
		return s.number(`SELECT high_water_mark FROM waltz_high_water_marks`) < int64(s.end())-1
	}, patience, time.Millisecond)
}

func (s *site) number(query string) (n int64) {
	s.t.Helper()
	require.NoError(s.t, sqldb.With(s.db, func(db *sql.DB) error { return db.QueryRowContext(s.t.Context(), query).Scan(&n) }), query)
	return n
}

// execIn runs a statement in a handler.
func (s *site) execIn(ctx context.Context, tx any, text string, args ...any) (sql.Result, error) {
	if s.system == "postgresql" {
		text = sqldialect.PostgreSQL.Placeholders(text)
	}
	return tx.(standard).ExecContext(ctx, text, args...)
}

// on returns a handler with one statement, whose argument is the card.
func (s *site) on(kind waltz.Kind[charge], text string) applier.Handler[any] {
	return applier.On(kind, func(ctx context.Context, tx any, r waltz.Record[charge]) error {
		_, err := s.execIn(ctx, tx, text, r.Value.Card)
		return err
	})
}

func TestRacingDecisionsOnAValueKeepItsLimit(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.withDebts().inProduction()
		instances := []*instance{s.start(applier.Options{}), s.start(applier.Options{})}
		s.awaitMemory(instances[0], debts)

		var callers sync.WaitGroup
		for n := range 40 {
			callers.Go(func() {
				for range 5 {
					_, err := instances[n%2].run(work{execute: within(debts, 1500, seven), hasty: true})
					assert.True(t, err == nil || errors.Is(err, errOverLimit) || errors.Is(err, txcontext.ErrAttempts), err)
				}
			})
		}
		callers.Wait()

		instances[0].reaches(s.end())
		require.EqualValues(t, 1500, s.number(`SELECT dollars FROM debts WHERE card = 7`))
		require.EqualValues(t, 1500, s.number(`SELECT sum(dollars) FROM charges`))
	})
}

func TestAValueTakesItsLocks(t *testing.T) {
	s := newSite(t, "sqlite", 1).withDebts()
	in := s.start(applier.Options{})

	in.commit(putting(charged, seven))
	in.commit(within(debts, 100, seven))
	in.commit(func(ctx context.Context, _ query, b *txcontext.Builder) error {
		_, err := debts.Get(ctx, 8)
		return errors.Join(err, charged.Put(b, seven))
	})

	name := waltz.LockName("debts")
	all := s.log.All(0)
	require.True(t, all[0].Took(name.Int(7)))
	require.True(t, all[1].Took(name.Int(7)))
	require.Equal(t, name.Int(7), debts.Lock(7))
	require.ErrorIs(t, in.try(charging(seven)), txcontext.ErrNoLock, "a query still needs its own")
}

func TestAReadValueConflictsWithItsWriters(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		in := s.withDebts().start(applier.Options{})
		var seen []int64

		in.commit(func(ctx context.Context, _ query, b *txcontext.Builder) error {
			debt, err := debts.Get(ctx, 7)
			if seen = append(seen, debt); len(seen) == 1 {
				s.append(charged, "", seven, debts.Lock(7).Append())
			}
			return errors.Join(err, charged.Put(b, charge{Card: 8}))
		})

		require.EqualValues(t, 10, seen[len(seen)-1])
	})
}

func TestStructsTextKeysAndDeletedRows(t *testing.T) {
	type owner struct {
		Name string
		Card int64
	}
	type account struct {
		Dollars  int64
		LastNote *string
		Used     bool `waltz:"column=was_used"`
	}
	accounts := applier.NewValue[any, owner, account]("accounts")

	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		text := "VARCHAR(10)"
		if s.system == "mariadb" {
			text += " CHARACTER SET utf8mb4 /*M! COLLATE utf8mb4_nopad_bin */ /*!80017 COLLATE utf8mb4_0900_bin */"
		}
		s.exec(`CREATE TABLE accounts (card BIGINT, name ` + text + `, dollars INT NOT NULL, last_note VARCHAR(10), was_used BOOLEAN NOT NULL, PRIMARY KEY (card, name))`)
		s.handlers = []applier.Handler[any]{
			accounts.On(charged, func(c *applier.Changes[owner, account], ch charge) {
				c.Update(owner{ch.Note, ch.Card}, func(old account) account { return account{old.Dollars + ch.Dollars, &ch.Note, true} })
			}),
			accounts.On(fined, func(c *applier.Changes[owner, account], ch charge) {
				c.Delete(owner{ch.Note, ch.Card})
				c.Set(owner{"fines", 0}, account{Dollars: ch.Dollars})
			}),
		}
		in := s.start(applier.Options{})
		check := func(in *instance, key owner, want account, exists bool) {
			t.Helper()
			require.ErrorIs(t, in.try(func(ctx context.Context, _ query, _ *txcontext.Builder) error {
				got, found, err := accounts.Find(ctx, key)
				assert.NoError(t, err)
				assert.Equal(t, want, got, key)
				assert.Equal(t, exists, found, key)
				return txcontext.Decline(errOverLimit)
			}), errOverLimit)
		}

		check(in, owner{"é'a", 7}, account{}, false)
		for _, name := range []string{"é'a", "É'A", "é'a ", "é'a"} {
			in.commit(putting(charged, charge{7, 10, name}))
		}
		in.commit(putting(fined, charge{7, 3, "é'a "}))

		for _, in := range []*instance{in, s.start(applier.Options{})} {
			check(in, owner{"é'a", 7}, account{20, new("é'a"), true}, true)
			check(in, owner{"É'A", 7}, account{10, new("É'A"), true}, true)
			check(in, owner{"é'a ", 7}, account{}, false)
			check(in, owner{"fines", 0}, account{Dollars: 3}, true)
		}
		require.EqualValues(t, 33, s.number(`SELECT sum(dollars) FROM accounts`))
		require.EqualValues(t, 1, s.number(`SELECT count(*) FROM accounts WHERE last_note IS NULL AND NOT was_used`))
	})
}

func TestAMistakeInADeclarationIsAnErrorOfOpen(t *testing.T) {
	nothing := func(*applier.Changes[int64, int64], charge) {}
	value := func(table string, columns ...string) applier.Handler[any] {
		return applier.NewValue[any, int64, int64](table, columns...).On(charged, nothing)
	}
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.exec(createDebts,
			`CREATE TABLE pairs (a BIGINT, b BIGINT, n BIGINT, PRIMARY KEY (a, b))`,
			`CREATE TABLE named (id BIGINT PRIMARY KEY, n BIGINT, name VARCHAR(10) NOT NULL)`,
			`CREATE TABLE moved (id BIGINT PRIMARY KEY, n BIGINT, FOREIGN KEY (id) REFERENCES debts (card) ON UPDATE CASCADE)`,
			`CREATE TABLE children (id BIGINT PRIMARY KEY, n BIGINT, FOREIGN KEY (id) REFERENCES named (id) ON DELETE CASCADE)`)

		for want, handlers := range map[string][]applier.Handler[any]{
			"table depts: there is no such table":     {value("depts", "dollars")},
			"has no column dolars":                    {value("debts", "dolars")},
			"table debts: .*column":                   {value("debts")},
			"column note has the type":                {value("debts", "note")},
			"table charges: it has no primary key":    {value("charges", "dollars")},
			"primary key has the columns a, b":        {value("pairs", "n")},
			"nothing for the column name":             {value("named", "n")},
			"a statement on named would change":       {value("children", "n")},
			"a statement on debts would change":       {value("moved", "n")},
			"two handlers for the kind \"charged\"":   {debts.On(charged, addDebt), debts.On(charged, addDebt)},
			"two values have the table debts":         {value("debts", "dollars"), value("debts", "dollars")},
			"table debts: .*column card has the type": {applier.NewValue[any, string, int64]("debts", "dollars").On(charged, func(*applier.Changes[string, int64], charge) {})},
		} {
			s.handlers = handlers
			_, err := s.open(applier.Options{})
			require.Error(t, err, want)
			require.Regexp(t, want, err.Error())
		}
	})
}

func TestAValueThatTheViewLacksCantBeRead(t *testing.T) {
	in := newSite(t, "sqlite", 1).withDebts().start(applier.Options{})

	require.ErrorContains(t, in.try(within(newDebts(), 100, seven)), "pass Open a handler from its method On")
}

func TestAViewWithValuesCommitsNoKindThatItLacks(t *testing.T) {
	s := newSite(t, "sqlite", 1).withDebts()
	forgotten := putting(waltz.NewKind[charge]("forgotten"), seven)

	require.ErrorContains(t, s.start(applier.Options{}).try(forgotten), "has no handler for the kind")
	s.start(applier.Options{Ignore: []string{"forgotten"}}).commit(forgotten)
}

func TestUpdateIfExistsInsertsNoRow(t *testing.T) {
	s := newSite(t, "sqlite", 1).withDebts(debts.On(fined, func(c *applier.Changes[int64, int64], ch charge) {
		c.UpdateIfExists(ch.Card, func(old int64) int64 { return old + 1 })
	}))
	in := s.start(applier.Options{})

	for _, kind := range []waltz.Kind[charge]{fined, charged, fined} {
		in.commit(putting(kind, seven))
	}

	require.EqualValues(t, 11, s.number(`SELECT dollars FROM debts`))
}

func TestAColumnThatHasBegunToRoundIsRefused(t *testing.T) {
	onSystems(t, []string{"postgresql"}, func(t *testing.T, s *site) {
		prices := applier.NewValue[any, int64, string]("prices", "price")
		s.exec(`CREATE TABLE prices (card BIGINT PRIMARY KEY, price NUMERIC(10, 2))`)
		s.handlers = []applier.Handler[any]{prices.On(charged, func(c *applier.Changes[int64, string], ch charge) {
			c.Set(ch.Card, "10.55")
		})}
		in := s.start(applier.Options{})
		in.commit(putting(charged, seven))

		s.migrate(`ALTER TABLE prices ALTER price TYPE NUMERIC(10, 0);`)

		poll.EventuallyWithT(t, func(c *assert.CollectT) {
			assert.ErrorContains(c, in.try(putting(charged, seven)), "so restart it: its column price has the type numeric(10,0)")
		}, patience, 50*time.Millisecond)
	})
}

func TestOwnSQLMayNotWriteAValue(t *testing.T) {
	for _, statement := range []string{
		`UPDATE debts SET note = 'x', dollars = 0 WHERE card = ?`,
		`INSERT INTO debts VALUES (? + 1, 0, '')`,
		`DELETE FROM debts WHERE card = ?`,
	} {
		t.Run(strings.Fields(statement)[0], func(t *testing.T) {
			onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
				in := s.withDebts(s.on(fined, statement)).start(applier.Options{})
				in.commit(putting(charged, seven))

				require.ErrorContains(t, in.try(putting(fined, seven)), "a handler writes the value of the table debts with its own SQL")

				s.append(fined, "", seven)
				require.ErrorContains(t, <-in.ended, "make it with the value's method On")
				require.EqualValues(t, 10, s.number(`SELECT sum(dollars) FROM debts`))
			})
		})
	}
}

// trigger creates a trigger that runs a statement after each row is inserted into a table.
func (s *site) trigger(table, statement string) {
	switch create := fmt.Sprintf(`CREATE TRIGGER on_%s AFTER INSERT ON %[1]s FOR EACH ROW `, table); s.system {
	case "postgresql":
		s.exec(`CREATE FUNCTION on_`+table+`() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN `+statement+`; RETURN NULL; END $$`, create+`EXECUTE FUNCTION on_`+table+`()`)
	default:
		s.exec(create + `BEGIN ` + statement + `; END`)
	}
}

func TestATriggerMayNotWriteAValue(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		s.withDebts(s.on(charged, `INSERT INTO visits VALUES (?)`)).exec(`CREATE TABLE visits (card BIGINT)`)
		s.trigger("visits", `UPDATE debts SET dollars = dollars + 1`)
		s.append(charged, "", seven)
		s.append(charged, "", seven) // it would overwrite the trigger's change
		in := s.start(applier.Options{})

		require.Error(t, in.waitFor(t.Context(), 0, s.end()))
		require.ErrorContains(t, <-in.ended, "a trigger, a function or an SQL view writes the value of the table debts")
	})
}

func TestATriggerOnAValueSeesTheOtherValues(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, s *site) {
		fines := applier.NewValue[any, int64, int64]("fines", "dollars")
		s.withDebts(fines.On(fined, addDebt)).exec(`CREATE TABLE fines (card BIGINT PRIMARY KEY, dollars BIGINT)`, `CREATE TABLE seen (n BIGINT)`)
		s.trigger("fines", `INSERT INTO seen SELECT coalesce(sum(dollars), 0) FROM debts`)
		for n := range int64(3) {
			s.append(fined, "", charge{Card: n})
			s.append(charged, "", seven)
		}

		s.start(applier.Options{}).reaches(s.end())

		require.EqualValues(t, 0+10+20, s.number(`SELECT sum(n) FROM seen`))
	})
}

func TestAnUpdateOfAValueUsesUpNoNumber(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		s.exec(`CREATE TABLE debts (card BIGINT PRIMARY KEY, dollars BIGINT, n SERIAL)`)
		s.handlers = []applier.Handler[any]{debts.On(charged, addDebt)}
		in := s.start(applier.Options{})

		for _, card := range []int64{7, 7, 7, 8} {
			in.reaches(s.append(charged, "", charge{Card: card, Dollars: 1}))
		}

		require.EqualValues(t, 3*1+1*2, s.number(`SELECT sum(dollars * n) FROM debts`))
	})
}

func TestADeclineWaitsForTablesThatItMayHaveRead(t *testing.T) {
	onSystems(t, dbtest.AnySystem(t), func(t *testing.T, s *site) {
		in := s.remembering(applier.Options{Linger: time.Hour})
		s.awaitMemory(in, debts)
		var stored int64

		err := in.try(func(ctx context.Context, _ query, _ *txcontext.Builder) error {
			_, err := debts.Get(ctx, 7)
			stored = s.number(`SELECT count(*) FROM charges`)
			return cmp.Or(err, txcontext.Decline(errOverLimit))
		})

		require.ErrorIs(t, err, errOverLimit)
		require.EqualValues(t, s.end()+1, stored)
	})
}

func TestContextsThatHoldAllConnectionsCanLoadAValue(t *testing.T) {
	onSystems(t, []string{"postgresql"}, func(t *testing.T, s *site) {
		s.withDebts().inProduction()
		direct := s.db
		s.db += "&pool_max_conns=1"
		in := s.start(applier.Options{})
		s.db = direct
		s.awaitMemory(in, debts)

		in.commit(func(ctx context.Context, q query, b *txcontext.Builder) error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			return errors.Join(charging(seven, debts.Lock(7))(ctx, q, b), second(debts.Get(ctx, 7)))
		})
	})
}

func second(_ int64, err error) error { return err }

func TestARowBelongsToOnePartition(t *testing.T) {
	s := newSite(t, "sqlite", 2).withDebts()
	in := s.start(applier.Options{})
	home := debts.Partition(s.client, 7)

	_, err := in.run(work{partition: home, execute: within(debts, 100, seven)})
	require.NoError(t, err)
	for _, e := range []execute{within(debts, 100, seven), putting(charged, seven)} {
		_, err = in.run(work{partition: 1 - home, execute: e})
		require.ErrorContains(t, err, fmt.Sprintf("a row of debts belongs to partition %d", home))
	}

	var tx waltz.Transaction
	require.NoError(t, charged.Put(&tx, seven))
	s.log.Append(1-home, tx)
	require.ErrorContains(t, <-in.ended, "a row of debts belongs to partition")
	require.EqualValues(t, 10, s.number(`SELECT dollars FROM debts`))
}

func TestValuesInSeveralPartitionsCanBeVerified(t *testing.T) {
	s := newSite(t, "sqlite", 2).withDebts()
	in := s.start(applier.Options{})
	for card := range int64(8) {
		_, err := in.run(work{partition: debts.Partition(s.client, card), execute: within(debts, 100, charge{Card: card, Dollars: 10})})
		require.NoError(t, err)
	}
	replay := verify.Options{Scratch: filepath.Join(t.TempDir(), "scratch.db"), Migrate: func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, createDebts)
		return err
	}}

	nothing := func(context.Context, sqlite.Tx, waltz.Record[charge]) error { return nil }
	handlers := []sqlite.Handler{sqlite.Handler(debts.On(charged, addDebt)), applier.On(fined, nothing), applier.On(noted, nothing)}

	result, err := sqlite.Verify(t.Context(), s.client, s.db, applier.Options{Name: "cards"}, replay, handlers...)

	require.NoError(t, err)
	require.NoError(t, result.Err(), result.String())
}

func TestAValueThatItsColumnCantHoldIsRefused(t *testing.T) {
	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		s.exec(`CREATE TABLE debts (card BIGINT PRIMARY KEY, dollars SMALLINT NOT NULL)`)
		s.handlers = []applier.Handler[any]{debts.On(charged, addDebt)}
		in := s.inProduction().start(applier.Options{})
		big := within(debts, 1<<20, charge{Card: 7, Dollars: 20_000})
		in.commit(big)

		require.ErrorIs(t, in.try(big), txcontext.ErrUnfit)
		require.EqualValues(t, 0, s.end())
	})
}

func TestAKeyThatItsColumnWouldCutOverwritesNoRow(t *testing.T) {
	wallets := applier.NewValue[any, string, int64]("wallets", "dollars")
	topUp := func(c *applier.Changes[string, int64], ch charge) {
		c.Update(ch.Note, func(old int64) int64 { return old + ch.Dollars })
	}

	onSystems(t, []string{"postgresql", "mariadb"}, func(t *testing.T, s *site) {
		key := "VARCHAR(4)"
		if s.system == "mariadb" {
			key += " CHARACTER SET utf8mb4 /*M! COLLATE utf8mb4_nopad_bin */ /*!80017 COLLATE utf8mb4_0900_bin */"
		}
		s.exec(`CREATE TABLE wallets (id ` + key + ` PRIMARY KEY, dollars BIGINT NOT NULL)`)
		s.handlers = []applier.Handler[any]{wallets.On(charged, topUp)}
		in := s.start(applier.Options{})
		in.commit(putting(charged, charge{Note: "abcd", Dollars: 1000}))
		padded := charge{Note: "abcd ", Dollars: 1}

		require.ErrorIs(t, in.try(putting(charged, padded)), txcontext.ErrUnfit)

		s.append(charged, "", padded)
		require.ErrorContains(t, <-in.ended, "column id: a text is too long")
		require.EqualValues(t, 1000, s.number(`SELECT dollars FROM wallets`))
	})
}
