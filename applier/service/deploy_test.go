package service_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// fundedWithFee is the next version of funded.
type fundedWithFee struct {
	Wallet string
	Amount int32
	Fee    int32 `json:",omitzero"`
}

var (
	onFundedWithFee = service.Apply("funded", func(w *service.Writes, f fundedWithFee) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount - f.Fee })
	}, wallets)
	fundedWithFeeInSQL = service.On("funded", func(ctx context.Context, tx service.Tx, f fundedWithFee) error {
		return fundPurse(ctx, tx, funded{f.Wallet, f.Amount - f.Fee})
	}, service.Changes(purses, func(f fundedWithFee) string { return f.Wallet }))
	sentInSQL = service.On("sent", func(ctx context.Context, tx service.Tx, s sent) error {
		return fundPurse(ctx, tx, funded{s.From, -s.Amount})
	}, service.Changes(purses, func(s sent) string { return s.From }))
)

// ways are the ways to write the bank: with a table, with statements, and with migrations of its own.
func ways(t *testing.T, test func(t *testing.T, s site, funded, withFee, sent service.Event, balance string)) {
	t.Run("tables", func(t *testing.T) {
		test(t, onSQLite(t, 1), onFunded, onFundedWithFee, onSent, `SELECT balance FROM wallets`)
	})
	t.Run("statements", func(t *testing.T) {
		test(t, onSQLite(t, 1).tables(createPurses), fundedOn(purses), fundedWithFeeInSQL, sentInSQL, `SELECT balance FROM purses`)
	})
	t.Run("migrations", func(t *testing.T) {
		s := onSQLite(t, 1)
		require.NoError(t, sqldb.Exec(t.Context(), s.address, createPurses))
		test(t, s, fundedOn(purses), fundedWithFeeInSQL, sentInSQL, `SELECT balance FROM purses`)
	})
}

func TestAnOldInstanceEndsAtANewField(t *testing.T) {
	ways(t, func(t *testing.T, s site, old, next, _ service.Event, balance string) {
		before, after := s.start(old), s.start(next)
		after.put(fundedWithFee{"a", 100, 0})
		before.put(funded{"a", 100}) // nothing is new yet
		for range 40 {
			after.put(fundedWithFee{"a", 100, 10})
		}
		require.ErrorIs(t, before.ends(), service.ErrOutdated)
		require.ErrorContains(t, before.err, `does not know the field "Fee" of the kind "funded"`)
		require.Equal(t, []string{"3800"}, s.sql(balance))
		s.refuses(`the field Fee of the kind "funded" is missing`, old)
		s.after([]service.Event{old.Ignoring("Fee")}, funded{"a", 1})
	})
}

func TestAnOldInstanceEndsAtANewKind(t *testing.T) {
	ways(t, func(t *testing.T, s site, funding, _, sending service.Event, _ string) {
		before, after := s.start(funding), s.start(funding, sending)
		after.put(funded{"a", 100}, sent{"a", "a", 1})
		require.ErrorIs(t, before.ends(), service.ErrOutdated)
		require.ErrorContains(t, before.err, `kind "sent"`)
		s.refuses(`the kind "sent" is missing`, funding)
		s.after([]service.Event{funding, service.Ignore("sent")}, funded{"a", 1})
	})
}

// The old instance has a database of its own, so only the log can tell it.
func TestAnOldInstanceWithItsOwnDatabaseEnds(t *testing.T) {
	for _, value := range []any{sent{"a", "a", 1}, fundedWithFee{"a", 1, 1}} {
		s := onSQLite(t, 1).tables(createPurses)
		before := s.start(fundedOn(purses))
		s.successor().start(fundedWithFeeInSQL, sentInSQL).put(value)
		require.ErrorIs(t, before.ends(), service.ErrOutdated)
	}
}

// The transaction is another program's, so only the record can tell the old instance.
func TestAnOldInstanceEndsAtAFieldOfAnotherProgram(t *testing.T) {
	s := onSQLite(t, 1).tables(createPurses)
	before := s.start(fundedOn(purses))
	s.raw(0, "funded", `{"wallet":"a","Amount":1,"Note":{"A":1}}`, waltz.LockName("purse").Text("a"))
	before.put()
	require.Contains(t, before.logged(), `have the field \"Note\", which this service leaves out`)
	require.NoError(t, s.start(fundedWithFeeInSQL).stop())
	s.raw(0, "funded", `{"Wallet":"a","Amount":10,"Fee":1}`, waltz.LockName("purse").Text("a"))
	require.ErrorIs(t, before.ends(), service.ErrOutdated)
	require.Equal(t, []string{"10"}, s.start(fundedWithFeeInSQL).rows(1, `SELECT balance FROM purses`))
}

func TestACanaryThatWroteNothingIsRolledBack(t *testing.T) {
	ways(t, func(t *testing.T, s site, old, next, sending service.Event, balance string) {
		live := s.start(old)
		live.put(funded{"a", 1})
		canary := s.start(next, sending)
		s.raw(0, "of another service", `{}`)
		live.put(funded{"a", 1})
		canary.put(fundedWithFee{"a", 1, 0})
		require.NoError(t, canary.stop())
		s.raw(0, "of a third service", `{}`)
		s.after([]service.Event{old}, funded{"a", 1})
		live.put(funded{"a", 1})
		require.Equal(t, []string{"5"}, s.sql(balance))
		s.after([]service.Event{next, sending}, fundedWithFee{"a", 1, 1})
	})
}

func TestRenamesAreNoticedAtTheStart(t *testing.T) {
	type renamed struct {
		Wallet string
		Cents  int32
	}
	type retyped struct{ Wallet, Amount string }
	type tagged struct {
		Wallet string
		Cents  int32 `json:"Amount"`
	}
	s := onSQLite(t, 4).tables(createPurses)
	s.after([]service.Event{fundedOn(purses)}, funded{"a", 1})
	s.refuses(`the field Amount of the kind "funded" is missing, and the log has transactions with it: if it was renamed, keep its old name in a json tag`,
		service.On("funded", none[renamed], service.Changes(purses, func(r renamed) string { return r.Wallet })))
	s.refuses("is a text, but the log has transactions in which it is a number", service.On("funded", none[retyped], service.Changes(purses, func(r retyped) string { return r.Wallet })))
	s.refuses(`has changed the entity purse, and now changes something else`, fundedOn(service.NewEntity("wallet", loadPurse)))
	s.named("test-v2").refuses(`the table purses belongs to the service "test"`, fundedOn(purses))
	s.after([]service.Event{service.On("funded", none[tagged], service.Changes(purses, func(r tagged) string { return r.Wallet }))})

	s = onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	s.named("test-v2").refuses(`the table wallets belongs to the service "test"`, bank...)
	other := service.NewTable[string, wallet]("accounts")
	s.refuses("has changed the table wallets, and now changes something else", service.Apply("funded", func(*service.Writes, funded) {}, other))
	rebuilt := s.emptied().start(service.Apply("funded", func(*service.Writes, renamed) {}, wallets))
	require.ErrorContains(t, rebuilt.ends(), `does not know the field "Amount"`)
}

func TestARenameIsNoticedHoweverTheTableIsCreated(t *testing.T) {
	type creation struct{ table, statement string }
	creations := map[string][]creation{
		"sqlite": {
			{`"order"`, `CREATE TABLE IF NOT EXISTS "order" (n int)`},
			{`"order lines"`, `CREATE TABLE IF NOT EXISTS 'order lines' (n int)`},
		},
		"postgresql": {
			{"books.entries", `CREATE SCHEMA IF NOT EXISTS books; CREATE TABLE IF NOT EXISTS books.entries (n int)`},
			{"entries", `DO $$ BEGIN EXECUTE format('CREATE TABLE IF NOT EXISTS %I (n int)', 'entries'); END $$`},
		},
		"mariadb": {{"entries", "/*!50000 CREATE TABLE IF NOT EXISTS entries (n int) */"}},
	}
	onEachSystem(t, 1, func(_ *testing.T, s site) {
		for _, c := range creations[s.system] {
			s := s.emptied().tables(c.statement)
			insert := service.On("funded", func(ctx context.Context, tx service.Tx, _ funded) error {
				return tx.Exec(ctx, "INSERT INTO "+c.table+" VALUES (1)")
			}, service.ChangesNothing[funded]())
			s.after([]service.Event{insert}, funded{"a", 1})
			s.named("test-v2").refuses(`belongs to the service "test"`, insert)
		}
	})
}

func TestAKindThatComesTooLate(t *testing.T) {
	s := onSQLite(t, 1).tables(createPurses)
	s.emptied().named("other").after([]service.Event{fundedOn(purses), sentInSQL}, funded{"a", 100}, sent{"a", "b", 100})
	s.refuses(`"test" lacks the kind "sent"`, fundedOn(purses))

	s.retire("other")
	unaware := s.emptied()
	unaware.after([]service.Event{fundedOn(purses)})
	require.Equal(t, []string{"no handler"}, unaware.sql(`SELECT error_code FROM waltz_dead_letters`))

	s.after([]service.Event{fundedOn(purses), service.Ignore("sent")})
	s.refuses(`the kind "sent" is new to these tables, but such transactions have passed, and the tables lack them: set Options.Version to 2`, fundedOn(purses), sentInSQL)
	require.Equal(t, []string{"0"}, s.version(2).start(fundedOn(purses), sentInSQL).rows(1, `SELECT balance FROM purses`))
	require.Equal(t, []string{"100"}, s.start(fundedOn(purses), sentInSQL.FromNowOn()).rows(1, `SELECT balance FROM purses`))
}

func TestAnotherServiceChangesATableWithAnUnknownKind(t *testing.T) {
	s := onSQLite(t, 1)
	s.emptied().named("other").after(bank, funded{"a", 100}, sent{"a", "a", 100})
	s.refuses(`"test" lacks the kind "sent"`, onFunded)

	s.retire("other")
	require.Contains(t, s.findingsAt("refusal", onFunded), `kind "sent", transaction 1 of partition 0`)
	require.ErrorContains(t, s.start(onFunded).ends(), `kind "sent", transaction 1 of partition 0: another service changes the table wallets`)
	s.start(onFunded, service.Ignore("sent")).put()
}

// forget makes the database look like that of a release without a record.
func (s site) forget() {
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, "DROP TABLE waltz_service_records"))
}

func TestTablesThatAreOlderThanTheRecord(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 4, func(t *testing.T, s site) {
		s = s.tables(createItems)
		items := service.NewEntity("item", func(context.Context, service.View, string) (int, error) { return 0, nil })
		sending := service.On("sent", none[sent], service.Changes(items, func(s sent) string { return s.From }))
		s.raw(3, "sent", `{}`)
		s.after([]service.Event{nothing[fundedWithFee]("funded"), nothing[order]("unused")}, fundedWithFee{"a", 1, 0})
		s.forget()
		s.refuses(`the kind "funded" is missing`, nothing[order]("unused"))
		s.refuses(`the kind "sent" is new to these tables`, nothing[fundedWithFee]("funded"), sending)
		s.refuses(`now changes the table wallets, which lacks the transactions that have passed`, onFundedWithFee)
		s.after([]service.Event{nothing[fundedWithFee]("funded"), nothing[delivery]("new")})
		s.refuses("the field Amount", nothing[struct{ Wallet string }]("funded"))
		s.after([]service.Event{nothing[funded]("funded")})
	})
}

// The next version counts the deposits of each wallet.
func TestATableThatComesTooLate(t *testing.T) {
	deposits := service.NewTable[string, count]("deposits")
	counting := service.Apply("funded", func(w *service.Writes, f funded) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
		deposits.Upsert(w, f.Wallet, countUp)
	}, wallets, deposits)
	type wider struct{ Balance, Limit int32 }
	widened := service.Apply("funded", func(*service.Writes, funded) {}, service.NewTable[string, wider]("wallets"))
	onAnySystem(t, 4, func(t *testing.T, s site) {
		s.after([]service.Event{widened}) // it has written nothing, so its table is made again
		live := s.start(onFunded)
		live.put(funded{"a", 1}, funded{"a", 1})
		s.refuses("now changes the table deposits, which lacks the transactions that have passed: set Options.Version to 2", counting)
		s.refuses("the table wallets has transactions, and its columns have changed", widened)
		s.version(2).with(func(o *service.Options) { o.OwnDatabase = true }).refuses("these tables are those of Version 1", counting)

		next := s.version(2).start(counting)
		require.Equal(t, 2, race(t, []*running{live, next}, 10, func(d *service.Decision, _ int) error {
			return putIf(d, rowOf(d, wallets, "a").Balance > 0, funded{"a", -1})
		}))
		require.Equal(t, []string{"4"}, next.rows(1, `SELECT n FROM deposits`))
		require.Equal(t, []string{"a|0"}, next.rows(2, allWallets))
		require.Equal(t, []string{"a|0"}, live.rows(2, allWallets))
		require.Equal(t, []string{"4"}, s.emptied().start(counting).rows(1, `SELECT n FROM deposits`), "in an empty database, the version may stay")
	})
}

func TestANewTableWithOwnSQL(t *testing.T) {
	const create, fill = `CREATE TABLE "Deposits" (id TEXT)`, `INSERT INTO deposits SELECT id FROM purses`
	deposits := service.NewEntity("deposits", func(ctx context.Context, v service.View, id string) (n int, err error) {
		err = v.QueryRow(ctx, `SELECT count(*) FROM deposits WHERE id = $1`, id).Scan(&n)
		return n, err
	})
	counting := service.On("funded", func(ctx context.Context, tx service.Tx, f funded) error {
		if err := fundPurse(ctx, tx, f); err != nil {
			return err
		}
		return tx.Exec(ctx, `INSERT INTO deposits VALUES ($1)`, f.Wallet)
	}, service.Changes(purses, purseOf), service.Changes(deposits, purseOf))
	s := onSQLite(t, 1).tables(createPurses)
	before := s.start(fundedOn(purses))
	before.put(funded{"a", 1})
	s.tables(createPurses, create).refuses("the new table deposits would lack the transactions that have passed: fill it", counting)
	s.tables(createPurses, create+" WRONG", fill).refuses("statement 2", counting)
	before.put(funded{"b", 1})

	s = s.tables(createPurses, create, fill)
	require.NoError(t, s.start(counting).stop())
	require.NoError(t, before.tryPut(funded{"c", 1}))
	require.ErrorContains(t, before.ends(), `does not know that the kind "funded" changes the own table deposits`)
	require.Equal(t, []string{"3"}, s.start(counting).rows(1, `SELECT count(*) FROM deposits`))
	s.tables(createPurses).refuses("which this program would leave incomplete", fundedOn(purses))
}

func TestATableThatIsNotWaltzsOwn(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		require.NoError(t, sqldb.Exec(t.Context(), s.address, `CREATE TABLE wallets (precious INT)`))
		s.refuses("the database has a table wallets that Waltz has not made", bank...)
		require.NoError(t, sqldb.Exec(t.Context(), s.address, `DROP TABLE wallets`))
		errs := make(chan error, 4) // several instances start at once
		for range cap(errs) {
			go func() {
				r, err := s.try(bank...)
				if err == nil {
					err = r.tryPut(funded{"a", 1})
				}
				errs <- err
			}()
		}
		for range cap(errs) {
			require.NoError(t, <-errs)
		}
		require.Equal(t, []string{"a|4"}, s.start(bank...).rows(2, allWallets))
		require.NoError(t, sqldb.Exec(t.Context(), s.address, `DROP TABLE wallets`))
		s.refuses("the table wallets was dropped", bank...)
	})
}

// A service with its own migrations, whose user may not create tables, starts in tables that exist.
func TestWithoutThePrivilegeToCreateTables(t *testing.T) {
	s := newSite(t, "postgresql", 1)
	require.NoError(t, sqldb.Exec(t.Context(), s.address, createPurses))
	s.after([]service.Event{fundedOn(purses)}, funded{"a", 1})
	u, err := url.Parse(s.address)
	require.NoError(t, err)
	role := "limited_" + strings.TrimPrefix(u.Path, "/")
	require.NoError(t, sqldb.Exec(t.Context(), s.address, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD 'p'", role),
		"REVOKE CREATE ON SCHEMA public FROM PUBLIC", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO "+role))
	s.execAll("REVOKE ALL ON waltz_service_copies FROM " + role)
	s.Fence = 1
	u.User = url.UserPassword(role, "p")
	s.Database, s.Tune = postgres.At(u.String()), func(o *applier.Options) { o.Migrate = applier.MigrateCheck }
	r := s.start(fundedOn(purses))
	require.NoError(t, r.do(withdrawing(purses, "a", 1)))
	require.Equal(t, []string{"0"}, r.rows(1, `SELECT balance FROM purses`))
	soon(t, "the missing grant is logged", func() bool { return strings.Contains(r.logged(), "can't write the table waltz_service_copies") })
}

// textCodec is not JSON, so nobody can see which fields its data has.
type textCodec[T any] struct{ fields func(*T) []any }

func (c textCodec[T]) Encode(v T) ([]byte, error) {
	var texts []string
	for _, f := range c.fields(&v) {
		texts = append(texts, fmt.Sprint(*f.(*int32)))
	}
	return []byte(strings.Join(texts, " ")), nil
}

func (c textCodec[T]) Decode(data []byte, v *T) error {
	_, _ = fmt.Sscan(string(data), c.fields(v)...) // fields may be missing
	return nil
}

func TestANewFieldWithAnotherCodec(t *testing.T) {
	type next struct{ Amount, Fee int32 }
	old := service.ApplyKind(waltz.Kind[amount]{Header: 1, Name: "paid", Codec: textCodec[amount]{func(a *amount) []any { return []any{&a.Amount} }}},
		func(w *service.Writes, a amount) { wallets.Upsert(w, "a", func(r *wallet) { r.Balance += a.Amount }) }, wallets)
	withFee := service.ApplyKind(waltz.Kind[next]{Header: 1, Name: "paid", Codec: textCodec[next]{func(n *next) []any { return []any{&n.Amount, &n.Fee} }}},
		func(w *service.Writes, n next) {
			wallets.Upsert(w, "a", func(r *wallet) { r.Balance += n.Amount - n.Fee })
		}, wallets)
	s := onSQLite(t, 1)
	before := s.start(old)
	before.put(amount{10})
	require.NoError(t, s.start(withFee).stop())
	before.put(amount{10})
	after := s.start(withFee)
	after.put(next{10, 1})
	require.ErrorIs(t, before.ends(), service.ErrOutdated)
	require.Equal(t, []string{"a|29"}, after.rows(2, allWallets))
}

// With other locks, two versions could not protect their decisions from each other.
func TestRenamedLocks(t *testing.T) {
	counting := func(balances *service.Table[string, wallet]) service.Event {
		deposits := service.NewTable[string, count]("deposits")
		return service.Apply("funded", func(w *service.Writes, f funded) {
			balances.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
			deposits.Upsert(w, f.Wallet, countUp)
		}, balances, deposits)
	}
	table := service.NewTable[string, wallet]
	s := onSQLite(t, 1)
	s.after([]service.Event{counting(wallets)}, funded{"a", 1})
	s.refuses(`keep it with LockName("wallets")`, counting(table("wallets").LockName("accounts")))
	renamed := s.emptied().start(counting(table("accounts"))) // only the log can tell
	require.Error(t, renamed.tryPut(funded{"a", 1}))
	require.ErrorContains(t, renamed.ends(), `has locked it under another name than "accounts"`)
	s.version(2).refuses(`keep the old one, or give the table LockName("wallets")`, counting(table("accounts")))
	s.version(2).after([]service.Event{counting(table("accounts").LockName("wallets"))}, funded{"a", 1})
	require.Equal(t, []string{"2"}, s.version(3).start(counting(table("accounts")).Ignoring("wallets")).rows(1, `SELECT balance FROM accounts`))
}

// Nobody knows the field, and no service has written it. So it is set aside, until a version has it.
func TestAnUnknownFieldOfAStranger(t *testing.T) {
	s := onSQLite(t, 1)
	s.raw(0, "funded", `{"Wallet":"a","Amount":10,"Fee":1}`, waltz.LockName("wallets").Text("a"))
	s.after(bank, funded{"b", 1})
	require.Equal(t, []string{"b|1"}, s.sql(allWallets))
	require.NoError(t, sqldb.Exec(t.Context(), s.address, `UPDATE waltz_dead_letters SET state = 'retry'`))
	next := s.start(onFundedWithFee)
	poll.Eventually(t, func() bool {
		row, _ := wallets.Get(t.Context(), next.Service, "a")
		return row.Balance == 9
	}, waitMax, time.Millisecond)
}

// A table without transactions is made again for other columns. An instance that still has the old ones must not write it.
func TestAnOldInstanceEndsAtATableThatWasMadeAgain(t *testing.T) {
	type wider struct{ Balance, Limit int32 }
	table := service.NewTable[string, wider]("wallets")
	widened := service.Apply("funded", func(w *service.Writes, f funded) { table.Put(w, f.Wallet, wider{f.Amount, 7}) }, table)
	s := onSQLite(t, 1)
	before := s.start(onFunded)
	s.after([]service.Event{widened})
	require.NoError(t, before.tryPut(funded{"a", 1}))
	require.ErrorIs(t, before.ends(), service.ErrOutdated)
	require.Equal(t, []string{"a|1|7"}, s.start(widened).rows(3, `SELECT * FROM wallets`))
}

func TestTransactionsOfOthersDoNotCountAsApplied(t *testing.T) {
	s := onSQLite(t, 1)
	s.raw(0, "of another service", `{}`)
	s.after(bank, funded{"a", 1})
	require.Equal(t, []string{"1|1"}, s.sql(`SELECT high_water_mark, applied FROM waltz_high_water_marks`))
}

// Another instance writes the tables, and the transaction is another program's.
func TestAStandbyEndsAtAnUnknownKind(t *testing.T) {
	s := onSQLite(t, 1)
	s.Tune = func(a *applier.Options) { a.Mode = applier.ModeLease }
	next := s.start(onFunded, onSent.AcceptUnlocked())
	next.put(funded{"a", 100}, funded{"b", 0})
	old := s.start(onFunded)
	_, err := wallets.Get(t.Context(), old.Service, "a")
	require.NoError(t, err)
	s.raw(0, "of another service", `{}`)
	old.put(funded{"b", 0})

	// The locks tell the standby that only the tables know the result.
	s.raw(0, "sent", `{"From":"a","To":"b","Amount":100}`, waltz.LockName("wallets").Text("a"), waltz.LockName("wallets").Text("b"))
	require.Equal(t, service.CodeDeclined, old.CodeOf(old.do(func(d *service.Decision) error {
		return putIf(d, rowOf(d, wallets, "a").Balance >= 100, funded{"a", -100})
	})))

	s.raw(0, "sent", `{"From":"b","To":"a","Amount":100}`)
	require.ErrorIs(t, old.ends(), service.ErrOutdated)
}

// What the live version writes first counts, and not what a canary has declared.
func TestACanaryDoesNotLockOutTheLiveVersion(t *testing.T) {
	on := func(table *service.Table[string, wallet]) service.Event {
		return service.Apply("funded", func(w *service.Writes, f funded) { table.Put(w, f.Wallet, wallet{f.Amount}) }, table)
	}
	type retyped struct{ Wallet, Amount string }
	for want, canary := range map[string]service.Event{
		"was placed together":  on(service.NewTable[string, wallet]("wallets").PartitionBy(tenantOf)),
		`LockName("wallets")`:  on(service.NewTable[string, wallet]("wallets").LockName("purse")),
		"in which it is a num": service.Apply("funded", func(*service.Writes, retyped) {}, wallets),
	} {
		s := onSQLite(t, 4)
		live := s.start(on(wallets))
		s.after([]service.Event{canary})
		live.put(funded{"a", 1})
		s.refuses(want, canary)
		s.after([]service.Event{on(wallets)}, funded{"b", 1})
	}
}

// The canary has declared a kind of another service, and was rolled back before the log had one.
func TestARollbackWithdrawsAKind(t *testing.T) {
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	back := s.start(onFunded)
	s.raw(0, "sent", `{}`)
	back.put(funded{"a", 1})
	require.NoError(t, back.stop())
	s.refuses(`the kind "sent" is new to these tables`, bank...)
}
