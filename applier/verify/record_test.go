package verify_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/url"
	"strings"
	"testing"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/viewedit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/migrations"
)

const (
	anyDifference = "A verification has found"
	wrongAccounts = `bad: A verification has found differences in ["table accounts"]`
	notVerified   = "It was migrated, and is not verified since"
)

func (b *bank) record(o verify.Options) *verify.Result {
	b.t.Helper()
	o.Scratch = b.newScratch()
	o.Omit = append(o.Omit, "moves.run")
	result, err := b.tryVerify(o)
	require.NoError(b.t, err)
	return result
}

func (b *bank) status() string { return statustest.Inspect(b.t, b.address) }

// damage gives the view an account with a wrong balance. It returns the statement that repairs it.
func (b *bank) damage() (repair string) {
	b.commit(b.start(), moved, move{1, 10})
	b.exec("UPDATE accounts SET balance = 987654")
	return "UPDATE accounts SET balance = 10"
}

// asUser returns the address of the live database for a new user, who gets what the statements give to {user}.
func (b *bank) asUser(statements ...string) string {
	user := "u" + strings.ToLower(rand.Text()[:10])
	if b.system == "mariadb" {
		b.exec("CREATE USER " + user + " IDENTIFIED BY 'secret'")
	} else {
		b.exec("CREATE USER " + user + " PASSWORD 'secret'")
	}
	for _, statement := range statements {
		b.exec(strings.ReplaceAll(statement, "{user}", user))
	}

	u, err := url.Parse(b.address)
	require.NoError(b.t, err)
	u.User = url.UserPassword(user, "secret")
	return u.String()
}

func TestARecordedDifferenceIsBadUntilAVerificationPasses(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		repair := b.damage()
		require.Error(t, b.record(verify.Options{NoRecord: true}).Err())
		require.NotContains(t, b.status(), anyDifference, "it only reads")

		require.Error(t, b.record(verify.Options{}).Err())
		require.Contains(t, b.status(), wrongAccounts)
		require.NoError(t, viewdb.With(b.address, func(db viewdb.DB) error {
			stored, err := sqltable.Strings(t.Context(), sqltable.Standard(db.Pool), 1, "SELECT state FROM waltz_heartbeats WHERE kind <> 'view'")
			require.Len(t, stored, 2)
			require.NotContains(t, stored[0][0]+stored[1][0], "987654")
			return err
		}))

		b.exec(repair)
		require.Contains(t, b.status(), wrongAccounts)
		require.NoError(t, b.record(verify.Options{}).Err())
		require.NotContains(t, b.status(), anyDifference)
	})
}

func TestAPassEndsUnverifiedButNotLenient(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		repair := b.damage()
		for _, fact := range []viewstate.Fact{viewstate.Unverified, viewstate.Lenient} {
			b.exec("INSERT INTO waltz_view_kinds VALUES ('bank', 1, 0, '" + string(fact) + "', '')")
		}
		requireUnverified := func(want bool) {
			t.Helper()
			require.NoError(t, viewdb.With(b.address, func(db viewdb.DB) error {
				facts, err := viewstate.On(sqltable.Standard(db.Pool), db.Dialect).OptionalKindFacts(t.Context(), viewstate.View{Name: "bank", Version: 1})
				require.Equal(t, want, facts.Has(0, viewstate.Unverified))
				require.True(t, facts.Has(0, viewstate.Lenient))
				return err
			}))
		}

		require.Error(t, b.record(verify.Options{}).Err())
		requireUnverified(true)

		b.exec(repair)
		require.NoError(t, b.record(verify.Options{NoRecord: true}).Err())
		requireUnverified(true)

		require.NoError(t, b.record(verify.Options{}).Err())
		requireUnverified(false)
	})
}

func TestAVerificationClearsOnlyWhatItCompares(t *testing.T) {
	b := newBank(t, "sqlite")
	b.damage()
	b.record(verify.Options{})

	for _, omitted := range []string{"accounts", "accounts.balance"} {
		result := b.record(verify.Options{Omit: []string{omitted}})
		require.NoError(t, result.Err())
		require.Contains(t, result.String(), "Options.ForgetOmitted")
		require.Contains(t, b.status(), wrongAccounts)
	}

	require.Empty(t, b.record(verify.Options{Omit: []string{"accounts.balance"}, ForgetOmitted: true}).Unresolved)
	require.NotContains(t, b.status(), anyDifference)
}

func TestADifferenceEndsWithItsTable(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	b.later = "-- +goose Up\nCREATE TABLE notes (id int);"
	require.NoError(t, sqldb.With(b.address, func(db *sql.DB) error { return b.migrate(t.Context(), db) }))
	b.exec("INSERT INTO notes VALUES (1)")
	b.record(verify.Options{})

	b.later = ""
	require.Equal(t, []string{"table notes"}, b.record(verify.Options{}).Unresolved, "an earlier release does not compare it")
	b.exec("DROP TABLE notes")
	b.record(verify.Options{})

	require.NotContains(t, b.status(), anyDifference)
}

func TestAnEarlierReleaseClearsNoDifferenceInWhatItLacks(t *testing.T) {
	b := newBank(t, "sqlite")
	b.commit(b.start(), moved, move{1, 10})
	b.later = "-- +goose Up\nCREATE TABLE notes (id int);\nALTER TABLE accounts ADD tip int;"
	require.NoError(t, sqldb.With(b.address, func(db *sql.DB) error { return b.migrate(t.Context(), db) }))
	b.exec("INSERT INTO notes VALUES (1)", "UPDATE accounts SET tip = 1")
	require.NotContains(t, b.record(verify.Options{}).String(), "only in the live database")
	b.later = ""

	result := b.record(verify.Options{Omit: []string{"accounts.note"}, ForgetOmitted: true})

	require.Equal(t, []string{"table accounts", "table notes"}, result.Unresolved)
	require.NotContains(t, result.String(), "ForgetOmitted")
	require.Contains(t, result.String(), `only in the live database: ["notes"]`)
}

func TestAPassKeepsADifferenceThatWasRecordedAfterItBegan(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		b.start()
		db, err := sqldb.Open(b.address)
		require.NoError(t, err)
		defer db.Close()
		audit := verify.Audit{Name: "sums", DB: db, Dialect: b.program().Dialect, View: b.options}
		differs := func() (bool, error) { return true, nil }
		require.NoError(t, audit.Record(t.Context(), differs))

		require.NoError(t, audit.Record(t.Context(), func() (bool, error) { return false, audit.Record(t.Context(), differs) }))

		require.Contains(t, b.status(), `bad: A verification has found differences in ["check sums"]`)
		require.NoError(t, audit.Record(t.Context(), func() (bool, error) { return false, nil }))
		require.NotContains(t, b.status(), anyDifference)
	})
}

func TestTheStatusNotesEachLaterMigration(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		const later = "-- +goose Up\nALTER TABLE accounts ADD COLUMN tips bigint;\n-- +goose Down\nALTER TABLE accounts DROP COLUMN tips;"
		b.commit(b.start(), moved, move{1, 10})
		db, err := sqldb.Open(b.address)
		require.NoError(t, err)
		defer db.Close()
		b.later = later
		program := b.program()
		dialects := map[migrations.Dialect]goose.Dialect{migrations.SQLite: goose.DialectSQLite3, migrations.Postgres: goose.DialectPostgres, migrations.MySQL: goose.DialectMySQL}
		provider, err := goose.NewProvider(dialects[program.Dialect], db, program.Files, goose.WithTableName(program.VersionTable))
		require.NoError(t, err)
		b.later = ""
		b.record(verify.Options{})
		require.NotContains(t, b.status(), notVerified)

		require.NoError(t, program.Up(t.Context(), db))
		require.Contains(t, b.status(), "note: "+notVerified)
		require.Contains(t, b.status(), "risk: "+notVerified)

		b.record(verify.Options{})
		require.Regexp(t, "risk: Its last verification, .* only the migrations up to 2, but the database has migration 9", b.status())
		require.NotContains(t, b.status(), notVerified, "nothing was migrated since")
		b.later = later
		b.record(verify.Options{})
		require.NotContains(t, b.status(), notVerified)

		_, err = provider.Down(t.Context())
		require.NoError(t, err)
		require.Contains(t, b.status(), notVerified, "after a down")
		require.NoError(t, program.Up(t.Context(), db))
		require.Contains(t, b.status(), notVerified, "after a down and up")
		require.Contains(t, b.status(), "goose redo")
	})
}

func TestTheStatusNotesTheStartOfAnEarlierRelease(t *testing.T) {
	const rolledBack = "risk: An earlier release has started, and it is not verified since"
	onEachSystem(t, func(t *testing.T, b *bank) {
		earlier := b.program()
		b.later = "-- +goose Up\nCREATE TABLE totals (cents bigint);"
		db, err := sqldb.Open(b.address)
		require.NoError(t, err)
		defer db.Close()
		require.NoError(t, b.migrate(t.Context(), db))
		b.commit(b.start(), moved, move{1, 10})

		for _, start := range []func(context.Context, *sql.DB) error{earlier.Check, earlier.Up} {
			b.record(verify.Options{})
			require.NoError(t, b.program().Check(t.Context(), db))
			require.NotContains(t, b.status(), rolledBack)

			require.NoError(t, start(t.Context(), db))
			require.NoError(t, b.migrate(t.Context(), db))
			require.Regexp(t, rolledBack+".*up to 2, .* has migration 9", b.status())
		}

		audit := verify.Audit{Name: "sums", DB: db, Dialect: earlier.Dialect, View: b.options, VersionTable: earlier.VersionTable}
		require.NoError(t, audit.Record(t.Context(), func() (bool, error) { return false, earlier.Check(t.Context(), db) }))
		require.Contains(t, b.status(), rolledBack, "it has started during that check")

		if b.system != "sqlite" {
			reader := b.asUser("GRANT SELECT ON bank_versions TO {user}", "GRANT SELECT ON waltz_heartbeats TO {user}")
			require.NoError(t, sqldb.With(reader, func(db *sql.DB) error { return earlier.Check(t.Context(), db) }))
		}
	})
}

func TestAVerdictEndsWithTheMarksOfItsView(t *testing.T) {
	id := viewstate.View{Name: "bank", Version: 1}
	for name, remove := range map[string]func(context.Context, viewdb.DB) error{
		"by a drop": func(ctx context.Context, db viewdb.DB) error {
			_, err := viewedit.Drop(ctx, db, id, viewedit.DropOptions{Force: true})
			return err
		},
		"with new marks": func(ctx context.Context, db viewdb.DB) error {
			_, err := db.Pool.ExecContext(ctx, "UPDATE waltz_high_water_marks SET number = number + 10")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBank(t, "sqlite")
			b.damage()
			b.record(verify.Options{})

			require.NoError(t, viewdb.With(b.address, func(db viewdb.DB) error {
				require.NoError(t, remove(t.Context(), db))
				left, err := verdicts.Read(t.Context(), sqltable.Standard(db.Pool), db.Dialect, id)
				require.Empty(t, left)
				return err
			}))
		})
	}
}

func TestAUserWithoutTheGrantHasAStatusAndCantRecord(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		if b.system == "sqlite" {
			return // it has no users
		}
		b.damage()
		b.record(verify.Options{})
		var grants []string
		for _, table := range append(viewstate.ServiceTables(), "waltz_high_water_marks", "waltz_dead_letters", "waltz_keys", "waltz_view_kinds", "waltz_migrations") {
			grants = append(grants, "GRANT SELECT ON "+table+" TO {user}")
		}

		require.NotRegexp(t, "bad:|can't be", statustest.Inspect(t, b.asUser(grants...)))
		withVerdicts := statustest.Inspect(t, b.asUser(append(grants, "GRANT SELECT ON waltz_heartbeats TO {user}")...))
		require.Contains(t, withVerdicts, wrongAccounts)
		require.Contains(t, withVerdicts, "note: It may have been migrated")

		scratch := b.newScratch()
		b.address = b.asUser(append(grants, "GRANT SELECT ON accounts TO {user}", "GRANT SELECT ON moves TO {user}")...)
		b.options.Migrate = applier.MigrateCheck
		result, err := b.tryVerify(verify.Options{Scratch: scratch})
		require.NoError(t, err)
		require.Contains(t, result.NotRecorded, "waltz migrate grants")
	})
}

func TestVerifyReadsTheScratchTablesWithoutATimeout(t *testing.T) {
	// The scratch user sees the row only while no timeout applies.
	b := newBank(t, "postgresql")
	b.commit(b.start(), moved, move{1, 10})
	const create = "CREATE TABLE slow AS SELECT 1 AS id"
	b.exec(create)
	owner := b.newScratch()
	scratch, err := url.Parse(b.asUser("ALTER ROLE {user} SET statement_timeout = '1min'", "GRANT pg_read_all_data, pg_write_all_data TO {user}"))
	require.NoError(t, err)
	named, err := url.Parse(owner)
	require.NoError(t, err)
	scratch.Path = named.Path
	migrate := func(ctx context.Context, _ *sql.DB) error {
		return sqldb.With(owner, func(db *sql.DB) error {
			const untimed = "; ALTER TABLE slow ENABLE ROW LEVEL SECURITY; CREATE POLICY untimed ON slow USING (current_setting('statement_timeout') = '0')"
			if _, err := db.ExecContext(ctx, create+untimed); err != nil {
				return err
			}
			return b.migrate(ctx, db)
		})
	}

	result, err := b.tryVerify(verify.Options{Scratch: scratch.String(), Migrate: migrate, Omit: []string{"moves.run"}})

	require.NoError(t, err)
	require.NoError(t, result.Err())
}
