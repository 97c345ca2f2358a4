package verify_test

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

func TestVerifyNamesTheRowsThatDiffer(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		b.commit(b.start(), moved, move{1, 10}, move{2, 10}, move{3, 10}, move{1, 5})
		b.exec(
			"UPDATE accounts SET balance = 16, note = 'a\tb' WHERE id = 1", "DELETE FROM accounts WHERE id = 2",
			"INSERT INTO accounts VALUES (9, 0, NULL)", "INSERT INTO moves VALUES (10, '')",
		)

		result := b.verify()

		require.ErrorIs(t, result.Err(), verify.ErrDiffers)
		require.Equal(t, `view bank: replayed 4 transactions
  WRONG  accounts: 1 missing, 1 surplus, 1 different
         row (id=1) has balance=16 instead of 15, note="a\tb" instead of NULL
         row (id=2) is missing
         row (id=9) is surplus
  WRONG  moves: 0 missing, 1 surplus, 0 different; not compared: run
         row (amount=10) is surplus`, result.String())
	})
}

func TestVerifyNoticesATimeThatDiffersByAMicrosecond(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		column := map[string]string{"sqlite": "datetime", "postgresql": "timestamptz", "mariadb": "datetime(6)"}[b.system]
		create := "CREATE TABLE visits (id bigint PRIMARY KEY, seen " + column + ")"
		const insert = "INSERT INTO visits VALUES (1, '2026-01-31 12:00:00.000001'), (2, '2026-01-31 12:00:00.000001')"
		b.later = "-- +goose Up\n" + create + ";\n" + insert + ";\n"
		b.commit(b.start(), moved, move{1, 10})
		b.exec(create, insert, "UPDATE visits SET seen = '2026-01-31 12:00:00.000002' WHERE id = 2")

		result := b.verify()

		require.ErrorIs(t, result.Err(), verify.ErrDiffers)
		require.Regexp(t, `WRONG  visits: 0 missing, 0 surplus, 1 different\s+row \(id=2\) has seen=\S.*\.000002\S* instead of \S.*\.000001`, result.String())
	})
}

func TestVerifyFindsATableThatWasCreatedAgain(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	b.exec("DROP TABLE accounts", tables[0], "DROP TABLE moves")

	result := b.verify()

	require.Equal(t, []string{"row (id=1) is missing"}, result.Tables[0].Differences)
	require.Equal(t, []string{"the live database lacks this table"}, result.Tables[1].Differences)
}

func TestVerifyWorksBesideWriters(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		live := b.start()
		b.commit(live, moved, move{0, 1}, move{1, 1})
		writing, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		writer.Go(func() {
			for n := int64(0); writing.Err() == nil; n++ {
				p, tx := transaction(t, moved, move{n % 7, 1})
				_ = live.WaitFor(writing, p, b.log.Append(p, tx)) // it only sets the pace
			}
		})

		// The live view moves between the first reading of its marks and the snapshot.
		migrate := func(ctx context.Context, db *sql.DB) error {
			b.commit(live, moved, move{0, 1})
			return b.migrate(ctx, db)
		}
		result, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Migrate: migrate, Omit: []string{"moves.run"}})
		stop()
		writer.Wait()

		require.NoError(t, err)
		require.NoError(t, result.Err(), result)
		require.EqualValues(t, result.Marks[0].ID+result.Marks[1].ID+2, result.Tables[1].Rows)
	})
}

func TestVerifyLeavesOutWhatTheViewLacksOpenly(t *testing.T) {
	b := newBank(t, "sqlite")
	b.options.Policy = applier.PolicyDeadLetter
	first := b.start()
	b.commit(first, moved, move{1, 10}, move{1, 1_000_000}, move{1, 2_000_000})
	b.commit(first, charged, move{1, -1})
	discarded, err := first.Discard(t.Context(), 1, 1, "too much")
	require.NoError(t, err)
	require.True(t, discarded)
	require.NoError(t, first.Close())
	b.kinds = append(b.kinds, charged)
	b.commit(b.start(), charged, move{1, -2})

	result := b.verify()

	require.NoError(t, result.Err(), result)
	require.Equal(t, 2, result.LeftOut)
	require.EqualValues(t, 2, result.Tables[1].Rows)

	b.kinds = []waltz.Kind[move]{moved}
	_, err = b.tryVerify(verify.Options{Scratch: b.newScratch()})
	require.ErrorContains(t, err, `another release of it handles the kind "charged"`)
}

// A restored log gives the IDs of lost transactions to new ones, and the discards of the lost ones may have been copied.
func TestTheDiscardOfALostTransactionEndsWhenItsIDIsUsedAgain(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		b.options.Policy = applier.PolicyDeadLetter
		first := b.start()
		b.commit(first, moved, move{1, 10})
		require.NoError(t, first.Close())
		for id := range waltz.ID(2) {
			b.discardAhead(waltz.Committed{Partition: 1, ID: id + 1, Header: moved.Header, Data: []byte("lost"), Time: time.Now()})
		}

		live := b.start()
		b.commit(live, moved, move{1, 5})
		result := b.verify()
		require.NoError(t, result.Err(), result)
		require.Zero(t, result.LeftOut)

		b.commit(live, moved, move{1, 1_000_000})
		require.Equal(t, 1, b.verify().LeftOut, "the new transaction gets a dead letter of its own")
	})
}

func (b *bank) discardAhead(c waltz.Committed) {
	db, err := sqldb.OpenLetters(b.t.Context(), b.address)
	require.NoError(b.t, err)
	defer db.Close()
	require.NoError(b.t, db.DiscardAhead(b.t.Context(), b.options.Name, 1, driver.Letter{Committed: c}))
}

func TestVerifyRefusesAScratchAddressThatReachesTheLiveTables(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		b.commit(b.start(), moved, move{1, 10})
		unsafe := []string{b.address}
		switch b.system {
		case "postgresql":
			b.exec("CREATE SCHEMA scratch")
			unsafe = append(unsafe, withParameter(t, b.address, "search_path", "scratch"))
		case "mariadb":
			unsafe = append(unsafe, b.newDatabase())
		}

		for _, scratch := range unsafe {
			migrate := func(context.Context, *sql.DB) error { return errors.New("the migrations have run") }
			_, err := b.tryVerify(verify.Options{Scratch: scratch, Migrate: migrate})
			require.ErrorIs(t, err, verify.ErrUnsafeScratch)
		}
	})
}

func withParameter(t *testing.T, address, name, value string) string {
	u, err := url.Parse(address)
	require.NoError(t, err)
	query := u.Query()
	query.Set(name, value)
	u.RawQuery = query.Encode()
	return u.String()
}

func TestVerifyReportsWhatItCanNotCheck(t *testing.T) {
	b := newBank(t, "sqlite")
	_, err := b.tryVerify(verify.Options{Scratch: b.newScratch()})
	require.ErrorContains(t, err, "the live database has no version 1")

	b.commit(b.start(), moved, move{1, 10})
	_, err = b.tryVerify(verify.Options{Scratch: b.newScratch(), Omit: []string{"moves.rnu"}})
	require.ErrorContains(t, err, `Options.Omit has "moves.rnu"`)

	stricter := func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint CHECK (balance < 5))")
		return err
	}
	_, err = b.tryVerify(verify.Options{Scratch: b.newScratch(), Migrate: stricter})
	require.ErrorAs(t, err, new(*applier.TransactionError))
}

func TestVerifyRefusesToOmitAColumnThatASequenceFills(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		b.commit(b.start(), moved, move{1, 10})
		try := func(column string, o verify.Options) error {
			b.later = "-- +goose Up\nCREATE TABLE sales (id " + column + " PRIMARY KEY, cents bigint);"
			o.Scratch = b.newScratch()
			_, err := b.tryVerify(o)
			return err
		}
		columns := map[string][]string{
			"sqlite": {"integer"}, "postgresql": {"bigserial", "bigint GENERATED ALWAYS AS IDENTITY"}, "mariadb": {"bigint AUTO_INCREMENT"},
		}[b.system]
		id := []string{"sales.id"}

		for _, column := range columns {
			require.Regexp(t, `"sales.id", which a sequence fills.*NewID.*Options.Unreferenced`, try(column, verify.Options{Omit: id}))
		}
		require.NoError(t, try(columns[0], verify.Options{Omit: id, Unreferenced: id}))
		require.NoError(t, try(columns[0], verify.Options{Omit: []string{"sales"}}))
		require.NoError(t, try("bigint", verify.Options{Omit: id}))
	})
}

func TestVerifyNamesTheGapOfAHandlerThatCameBack(t *testing.T) {
	b := newBank(t, "sqlite")
	release := func(amount int64, ignore []string, kinds ...waltz.Kind[move]) {
		b.kinds, b.options.Ignore = kinds, ignore
		live := b.start()
		b.commit(live, charged, move{1, amount})
		require.NoError(t, live.Close())
	}
	release(1, nil, moved, charged)
	release(2, []string{"charged"}, moved)
	release(4, nil, moved, charged)

	require.Equal(t, []string{"row (amount=2) is missing"}, b.verify().Tables[1].Differences)
}

func TestVerifyRefusesAReleaseThatLacksAField(t *testing.T) {
	b := newBank(t, "sqlite")
	later := waltz.Transaction{Header: moved.Header, Data: []byte(`{"Account":0,"Amount":1,"Fee":2}`)}
	b.start()
	b.log.Append(0, later)
	b.exec(`UPDATE waltz_high_water_marks SET high_water_mark = 0 WHERE "partition" = 0`) // as a later release would

	_, err := b.tryVerify(verify.Options{Scratch: b.newScratch()})

	require.ErrorIs(t, err, applier.ErrOutdated)
}

func TestVerifyNoticesAHandlerThatIsDeployedMeanwhile(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	deploy := func(ctx context.Context, db *sql.DB) error {
		b.kinds = append(b.kinds, charged)
		b.commit(b.start(), charged, move{1, -1})
		return b.migrate(ctx, db)
	}

	_, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Migrate: deploy})

	require.ErrorContains(t, err, "verify with that release")
}

// The replay has left the letter out, so a comparison would blame the live tables for its rows.
func TestVerifyNoticesADeadLetterThatIsRetriedMeanwhile(t *testing.T) {
	b := newBank(t, "sqlite")
	b.options.Policy = applier.PolicyDeadLetter
	live := b.start()
	b.commit(live, moved, move{1, 10}, move{1, 999_995}, move{1, -10})
	retry := func(ctx context.Context, db *sql.DB) error {
		retried, err := live.Retry(ctx, 1, 1, 1)
		require.NoError(t, err)
		require.EqualValues(t, 1, retried.Applied)
		return b.migrate(ctx, db)
	}

	_, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Migrate: retry, Omit: []string{"moves.run"}})

	require.ErrorContains(t, err, "its dead letters or handlers have changed during the replay")
}

func TestNoViewContinuesInAScratchDatabase(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	scratch := b.newScratch()
	_, err := b.tryVerify(verify.Options{Scratch: scratch})
	require.NoError(t, err)

	_, err = sqlite.Open(t.Context(), b.log.Client(), scratch, b.options, handlers(b, onSQLite)...)

	require.ErrorIs(t, err, applier.ErrOtherLog)
}

func TestVerifyComparesAFullTextTableAndNotItsParts(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	const create = "CREATE VIRTUAL TABLE notes USING fts5(text)"
	b.exec(create, "INSERT INTO notes VALUES ('a')", "INSERT INTO notes VALUES ('b')")
	migrate := func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, create+"; INSERT INTO notes VALUES ('a'), ('b')")
		return errors.Join(err, b.migrate(ctx, db))
	}

	result, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Migrate: migrate, Omit: []string{"moves.run"}})

	require.NoError(t, err)
	require.NoError(t, result.Err(), result)
	require.Len(t, result.Tables, 3)
}

func TestVerifyOnPostgreSQLWithOtherSettings(t *testing.T) {
	b := newBank(t, "postgresql")
	b.commit(b.start(), moved, move{1, 10})

	_, err := b.tryVerify(verify.Options{Scratch: withParameter(t, b.newScratch(), "timezone", "Asia/Tokyo")})
	require.ErrorContains(t, err, "and the scratch database Asia/Tokyo")

	withLog := *b
	withLog.address = b.newScratch()
	withLog.exec("CREATE SCHEMA waltz_log", "CREATE TABLE waltz_log.frames ()")
	_, err = b.tryVerify(verify.Options{Scratch: withLog.address})
	require.ErrorIs(t, err, verify.ErrUnsafeScratch)
}
