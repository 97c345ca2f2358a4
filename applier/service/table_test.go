package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

type (
	oddKey struct {
		Tenant string
		Number int64
		ID     uuid.UUID
	}
	oddLine struct {
		Item  string
		Price float64
	}
	oddRow struct {
		Tenant  string // repeats the key
		Text    string
		Order   string `waltz:"type=text(8) index"`
		Small   int8
		Large   uint64
		Ratio   float64
		Yes     bool
		At      time.Time
		Day     time.Time `waltz:"type=date"`
		Price   string    `waltz:"type=decimal(12, 2)"`
		Maybe   *string
		Bytes   []byte
		Address netip.Addr
		Lines   []oddLine `waltz:"column=items"`
	}
	oddPut struct {
		Key oddKey
		Row oddRow
	}
)

var oddTexts = []string{
	"", " ", "a", "A", "a ", "ä", "a\u0308", "ß", "ss", "😀", "😁", "a/b", "a%2Fb", "'", `"`, `\`, "\\n", "?", "$1", "NULL", "007", "7", "\t\r\n", "\ufffd", "\u202e",
	"\x00", "\xc4", strings.Repeat("é", 255), strings.Repeat("x", 256), strings.Repeat("y", 70_000),
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// drawOdd returns a transaction, and whether its values fit their columns.
func drawOdd(r *rand.Rand) (p oddPut, fits bool) {
	fits = true
	rarely := func() bool {
		wrong := r.IntN(25) == 0
		fits = fits && !wrong
		return wrong
	}
	text := func(most int) string {
		for wrong := rarely(); ; {
			if t := pick(r, oddTexts...); wrong == (t == "\x00" || t == "\xc4" || len([]rune(t)) > most) {
				return t
			}
		}
	}
	p.Key = oddKey{text(255), pick[int64](r, 0, -1, math.MinInt64, math.MaxInt64), pick(r, uuid.Nil, uuid.Max)}
	p.Row = oddRow{
		Text: text(1 << 20), Order: text(8), Small: pick[int8](r, -128, 0, 127), Large: pick[uint64](r, 0, math.MaxInt64), Yes: r.IntN(2) == 0,
		Ratio: pick(r, 0, 0.1+0.2, -1e308, 5e-324, r.NormFloat64()), Price: pick(r, "0.00", "-0.01", "9999999999.99"),
		At:    pick(r, time.Time{}, time.Date(9999, 12, 31, 23, 59, 59, 999999000, time.UTC), time.UnixMicro(-1).UTC(), time.Date(2026, 3, 29, 2, 30, 0, 0, time.UTC)),
		Day:   pick(r, time.Time{}, time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC)),
		Bytes: pick(r, nil, []byte{0}, []byte("\xff'\\")), Address: pick(r, netip.Addr{}, netip.IPv6Loopback()),
		Lines: pick(r, nil, []oddLine{{"\x00<😀", 1e21}, {}}),
	}
	if r.IntN(2) == 0 {
		p.Row.Maybe = new(text(1 << 20))
	}
	if rarely() {
		pick(r,
			func() { p.Row.Large = math.MaxUint64 }, func() { p.Row.Ratio = math.NaN() }, func() { p.Row.Price = "0.001" }, func() { p.Row.Price = "10000000000" },
			func() { p.Row.At = time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC) }, func() { p.Row.At = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC) },
			func() { p.Row.Day = time.Unix(1, 0) }, func() { p.Row.Tenant = "another" },
		)()
	}
	return p, fits
}

// Odd values are refused before the append, or read back as they were written: from the memory, and from the database of an instance that has
// no memory. Keys that a collation would take for one are different rows.
func TestOddValues(t *testing.T) {
	odd := service.NewTable[oddKey, oddRow]("odd")
	onPut := service.Apply("put", func(w *service.Writes, p oddPut) { odd.Put(w, p.Key, p.Row) }, odd)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		r, want, refused := rand.New(rand.NewPCG(1, 2)), map[oddKey]oddRow{}, 0
		a, b := s.start(onPut), s.with(func(o *service.Options) { o.MemoryMax = -1 }).start(onPut)
		for range testrun.Size(200, 600, 20_000) {
			p, fits := drawOdd(r)
			if err := a.tryPut(p); !fits {
				require.Equal(t, service.CodeInvalid, a.CodeOf(err), "%v", err)
				refused++
			} else {
				require.NoError(t, err)
				p.Row.Tenant = p.Key.Tenant
				want[p.Key] = p.Row
			}
		}
		require.Positive(t, refused)
		for key, row := range want {
			for _, instance := range []*running{a, b} {
				got, err := odd.Get(t.Context(), instance.Service, key)
				require.NoError(t, err)
				require.Equal(t, row, got)
			}
		}
		require.Equal(t, []string{fmt.Sprint(len(want))}, s.sql(`SELECT count(*) FROM odd`))
		require.Empty(t, a.logged()+b.logged())
	})
}

// Any SQL tool reads the table, and computes with its columns.
func TestTableIsOrdinary(t *testing.T) {
	type sale struct {
		OrderNo    int64  `waltz:"key"`
		CustomerID string `waltz:"index"`
		Price      string `waltz:"type=decimal(10,2)"`
		Note       *string
		At         time.Time
	}
	sales := service.NewTable[int64, sale]("sales")
	onSale := func(t *service.Table[int64, sale]) service.Event {
		return service.Apply("sale", func(w *service.Writes, s sale) { t.Insert(w, s.OrderNo, s) }, t)
	}
	onEachSystem(t, 1, func(t *testing.T, s site) {
		berlin := time.FixedZone("", 3600)
		s.after([]service.Event{onSale(sales)},
			sale{1, "ada", "10.5", nil, time.Date(2026, 1, 1, 0, 30, 0, 999, berlin)}, sale{2, "ada", "0.25", new("gift"), time.Date(2026, 1, 1, 1, 30, 0, 0, berlin)})
		require.Equal(t, []string{"ada|10.75|1|2"}, s.sql(`SELECT customer_id, sum(price), count(note), max(order_no) FROM sales GROUP BY customer_id`))
		require.Equal(t, []string{"1"}, s.sql(`SELECT order_no FROM sales WHERE at < '2025-12-31T23:59:00' OR at < '2025-12-31 23:59:00'`))

		indexed := service.NewTable[int64, sale]("sales").Index("at", "price")
		row, err := indexed.Get(t.Context(), s.start(onSale(indexed)).Service, 1)
		require.NoError(t, err, "an index can be added")
		require.Equal(t, sale{1, "ada", "10.50", nil, time.Date(2025, 12, 31, 23, 30, 0, 0, time.UTC)}, row)
		require.Len(t, s.sql(map[string]string{
			"sqlite":     `SELECT name FROM sqlite_master WHERE type = 'index' AND tbl_name = 'sales'`,
			"postgresql": `SELECT indexname FROM pg_indexes WHERE tablename = 'sales' AND indexname <> 'sales_pkey'`,
			"mariadb":    `SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'sales' AND index_name <> 'PRIMARY'`,
		}[s.system]), 2)
	})
}

func TestMissingRowIsNotAZeroOne(t *testing.T) {
	type closed struct{ Wallet string }
	r := onSQLite(t, 1).start(onFunded, onSent, service.Apply("closed", func(w *service.Writes, c closed) { wallets.Delete(w, c.Wallet) }, wallets))
	r.put(funded{"zero", 0}, funded{"gone", 5}, closed{"gone"}, closed{"never there"})
	row, err := wallets.Get(t.Context(), r.Service, "zero")
	require.NoError(t, err)
	require.Zero(t, row)
	_, err = wallets.Get(t.Context(), r.Service, "gone")
	require.ErrorIs(t, err, service.ErrNotFound)
	require.Equal(t, service.CodeNotFound, r.CodeOf(err))
	code, text := r.Explain(r.tryPut(sent{"zero", "gone", 0}))
	require.Equal(t, service.CodeNotFound, code)
	require.Equal(t, `wallets "gone" does not exist`, text)
	require.Equal(t, []string{"zero|0"}, r.rows(2, allWallets))
}

// Batches that write and delete the same rows again and again leave what a map has, with any amount of memory.
func TestTablesAreWhatAMapHas(t *testing.T) {
	type step struct{ Op, Key, N int }
	type steps struct{ All []step }
	table := service.NewTable[int, count]("counts")
	onSteps := service.Apply("steps", func(w *service.Writes, s steps) {
		for _, s := range s.All {
			[]func(){
				func() { table.Insert(w, s.Key, count{s.N}) }, func() { table.Put(w, s.Key, count{s.N}) }, func() { table.Delete(w, s.Key) },
				func() { table.Update(w, s.Key, func(c *count) { c.N = c.N*3%1000 + s.N }) }, func() { table.Upsert(w, s.Key, func(c *count) { c.N = c.N*7%1000 + s.N }) },
			}[s.Op]()
		}
	}, table)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		instances := []*running{s.start(onSteps), s.with(func(o *service.Options) { o.MemoryMax = 2000 }).start(onSteps)}
		for round := range uint64(testrun.Size(4, 12, 300)) {
			errs := make(chan error, 100)
			for i := range uint64(cap(errs)) {
				r, all := rand.New(rand.NewPCG(round, i)), steps{}
				for range 1 + r.IntN(3) {
					all.All = append(all.All, step{r.IntN(5), r.IntN(25), r.IntN(100)})
				}
				go func() { errs <- instances[i%2&(round%2)].tryPut(all) }()
			}
			for range cap(errs) {
				err := <-errs
				require.Contains(t, []service.Code{service.CodeOK, service.CodeDeclined, service.CodeNotFound}, instances[0].CodeOf(err), "%v", err)
			}
		}
		model := map[int]int{}
		for _, c := range s.log.All(0) {
			var all steps
			require.NoError(t, json.Unmarshal(c.Data, &all))
			for _, s := range all.All {
				old, has := model[s.Key]
				require.False(t, s.Op == 0 && has || s.Op == 3 && !has, "transaction %d should have been declined", c.ID)
				if model[s.Key] = []int{s.N, s.N, 0, old*3%1000 + s.N, old*7%1000 + s.N}[s.Op]; s.Op == 2 {
					delete(model, s.Key)
				}
			}
		}
		var want []string
		for key := range 25 {
			if n, has := model[key]; has {
				want = append(want, fmt.Sprint(key, "|", n))
			}
		}
		require.Equal(t, want, instances[0].rows(2, `SELECT id, n FROM counts ORDER BY id`))
		require.Empty(t, instances[0].logged()+instances[1].logged())
	})
}

func TestAsManyRowsAsLocks(t *testing.T) {
	type opened struct{ N int }
	s := onSQLite(t, 1)
	r := s.start(service.Apply("opened", func(w *service.Writes, o opened) {
		for i := range o.N {
			wallets.Upsert(w, fmt.Sprint(i), func(r *wallet) { r.Balance++ })
		}
	}, wallets))
	most := r.Log().Limits().LocksMax - 2 // for the service and the table
	r.put(opened{most}, opened{most - 2})
	err := r.tryPut(opened{most + 1})
	require.ErrorIs(t, err, waltz.ErrTooManyLocks)
	require.Equal(t, service.CodeInvalid, r.CodeOf(err))
	require.Equal(t, []string{fmt.Sprint(most, "|", 2*most-2)}, r.rows(2, `SELECT count(*), sum(balance) FROM wallets`))
	require.NoError(t, r.stop())
	s.retire("test")
	for _, unaware := range []site{s.emptied(), s.emptied().named("other")} {
		require.ErrorContains(t, unaware.start(onFunded).ends(), "transaction 0 of partition 0")
	}
}

// Another program appends what can't be applied. Each is set aside whole, and blocks just its rows. That is the same on an
// instance with its own database, and in a rebuild.
func TestFailuresBlockJustTheirRows(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		live, beside := s.start(bank...), s.emptied()
		instances := []*running{live, beside.start(bank...)}
		live.put(funded{"a", 10}, funded{"b", 10}, funded{"c", 10}, funded{"d", 10})
		lock := waltz.LockName("wallets").Text
		s.raw(0, "sent", `{"From":"a","To":"nobody","Amount":1}`, lock("a"), lock("nobody"))
		s.raw(0, "funded", `{"Wallet":"a","Amount":5}`, lock("a")) // waits behind it
		s.raw(0, "funded", `{"Wallet":"b","Amount":5}`)
		for i := range 12 { // more in a row than an applier takes
			s.raw(0, "funded", fmt.Sprintf(`{"Wallet":"%d\u0000"}`, i))
		}
		s.raw(0, "funded", `not JSON`)
		s.raw(0, "funded", `{"Wallet":"c","Amount":5}`, lock("c"))
		rebuilt := s.emptied()
		for _, r := range append(instances, rebuilt.start(bank...)) {
			for _, blocked := range []string{"a", "b"} {
				_, err := wallets.Get(t.Context(), r.Service, blocked)
				require.ErrorAs(t, err, new(*txcontext.IncompleteError), blocked)
				require.Equal(t, service.CodeUnavailable, r.CodeOf(r.tryPut(funded{blocked, 1})))
			}
			r.put(sent{"c", "d", 1})
			called := false
			err := r.Read(t.Context(), func(context.Context, service.View) error { called = true; return nil })
			require.ErrorAs(t, err, new(*txcontext.IncompleteError))
			require.True(t, called)
		}
		for _, r := range instances {
			require.NoError(t, r.CatchUp(t.Context()))
		}
		for _, s := range []site{s, beside, rebuilt} {
			require.Equal(t, []string{"a|10", "b|10", "c|12", "d|13"}, s.sql(allWallets))
			require.Equal(t, []string{"dead|15", "held|1"}, s.sql(`SELECT state, count(*) FROM waltz_dead_letters GROUP BY state ORDER BY state`))
		}
		require.Contains(t, s.sql(`SELECT error FROM waltz_dead_letters WHERE transaction_id = 6`)[0], `it changes wallets "b" without its lock`)
	})
}

// The memory is ahead of the tables, and has one of the two rows of another program's transaction. Only the tables can tell
// that the other row is missing, so no decision may count on that transaction.
func TestStrangerWaitsForTheTables(t *testing.T) {
	s := onSQLite(t, 1)
	held, release := context.WithCancel(t.Context())
	defer release()
	r := s.start(append([]service.Event{service.On("held", func(context.Context, service.Tx, count) error {
		<-held.Done()
		return nil
	}, service.ChangesNothing[count]())}, bank...)...)
	r.put(funded{"a", 10}, funded{"a", 1})
	lock := waltz.LockName("wallets").Text
	s.raw(0, "held", `{}`)
	s.raw(0, "sent", `{"From":"a","To":"nobody","Amount":1}`, lock("a"), lock("nobody"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := r.Decide(ctx, "", func(d *service.Decision) error { return d.Put(funded{"a", 1}) })
	require.ErrorIs(t, err, context.DeadlineExceeded)
	release()
	require.ErrorAs(t, r.tryPut(funded{"a", 1}), new(*txcontext.IncompleteError))
}

func TestAcceptUnlocked(t *testing.T) {
	s := onSQLite(t, 1)
	s.raw(0, "funded", `{"Wallet":"imported","Amount":5}`)
	require.Equal(t, []string{"imported|5"}, s.start(onFunded.AcceptUnlocked()).rows(2, allWallets))
}

// Own SQL and a table for the same kind. The SQL sees the rows after its transaction, wherever the batches end.
func TestTablesAndOwnSQLMix(t *testing.T) {
	history := service.NewEntity("history", func(ctx context.Context, v service.View, _ int) (n int, err error) {
		return n, v.QueryRow(ctx, `SELECT count(*) FROM history`).Scan(&n)
	}).Together()
	events := append([]service.Event{service.On("funded", func(ctx context.Context, tx service.Tx, _ funded) error {
		return tx.Exec(ctx, `INSERT INTO history SELECT sum(balance) FROM wallets`)
	}, service.Changes(history, func(funded) int { return 0 }))}, bank...)
	onEachSystem(t, 4, func(t *testing.T, s site) {
		s = s.tables(`CREATE TABLE IF NOT EXISTS history (total INT)`)
		require.Equal(t, 4, race(t, []*running{s.start(events...), s.start(events...)}, 20, func(d *service.Decision, i int) error {
			n, _ := history.Read(d, 0)
			return putIf(d, n < 4 && !wallets.Has(d, fmt.Sprint(i)), funded{fmt.Sprint(i), 1})
		}))
		require.Equal(t, []string{"1", "2", "3", "4"}, s.emptied().start(events...).rows(1, `SELECT total FROM history ORDER BY total`))
	})
}

func TestWrongDeclarations(t *testing.T) {
	type money struct{ cents int }
	type stamped struct {
		time.Time
		Amount int
	}
	type nested struct{ Amounts map[string][]*money }
	_ = money{cents: 1}
	twin := service.NewTable[string, wallet]("wallets")
	s := onSQLite(t, 1)
	for want, events := range map[string][]service.Event{
		`table "Seats": want a name`:                    {keeping(service.NewTable[int, count]("Seats"))},
		`table "waltz_keys": want a name`:               {keeping(service.NewTable[int, count]("waltz_keys"))},
		"a row is a string: want a struct":              {keeping(service.NewTable[int, string]("t"))},
		"a float64 can't be a key":                      {keeping(service.NewTable[float64, count]("t"))},
		"the field cents of service_test.money would":   {keeping(service.NewTable[int, nested]("t"))},
		"no column can have a interface {}":             {keeping(service.NewTable[int, struct{ V any }]("t"))},
		"id is a column of the key, so the field must":  {keeping(service.NewTable[int, struct{ ID string }]("t"))},
		`an index has the column "m", and the table`:    {keeping(service.NewTable[int, count]("t").Index("m"))},
		"PostgreSQL has a column xmin":                  {keeping(service.NewTable[int, struct{ Xmin int }]("t"))},
		"the key needs 4080 bytes":                      {keeping(service.NewTable[struct{ A, B, C, D string }, count]("t"))},
		`"wallets" is declared twice`:                   {onFunded, keeping(twin)},
		`kind "a": the field cents of service_test.mon`: {nothing[nested]("a")},
		"only the embedded time.Time would be stored":   {nothing[stamped]("a")},
		`"funded" is both declared and ignored`:         {onFunded, service.Ignore("funded")},
		`its tag has "indexed"`: {keeping(service.NewTable[int, struct {
			N int `waltz:"indexed"`
		}]("t"))},
	} {
		s.refuses(want, events...)
	}
}

func keeping(t service.AnyTable) service.Event {
	return service.Apply("kept", func(*service.Writes, count) {}, t)
}

// A transaction that would not read back is refused, also with own SQL.
func TestWhatDoesNotReadBackIsRefused(t *testing.T) {
	type large struct{ Amount big.Int }
	type face struct{ After fmt.Stringer }
	type loose struct{ Value any }
	items := service.NewEntity("item", func(context.Context, service.View, string) (int, error) { return 0, nil })
	s := onSQLite(t, 1)
	r := s.start(onFunded, nothing[large]("large"), nothing[face]("face"), service.Apply("loose", func(*service.Writes, loose) {}),
		service.On("received", none[delivery], service.Changes(items, func(v delivery) string { return v.Item })))
	for _, value := range []any{large{*big.NewInt(5)}, face{time.Second}, loose{int64(1)}, delivery{Item: "\xc41"}, funded{Wallet: "\xc41"}} {
		require.Equal(t, service.CodeInvalid, r.CodeOf(r.tryPut(value)), "%#v", value)
	}
	require.Empty(t, s.log.All(0))
	r.put(loose{1.5})
}

// The sandbox and the service find functions that break the rules, and nothing is committed.
func TestWrongFunctions(t *testing.T) {
	other := service.NewTable[int, count]("other")
	calls := int32(0)
	for name, c := range map[string]struct {
		write func(*service.Writes, sent)
		want  string
	}{
		"copies from another row": {func(w *service.Writes, s sent) {
			var all int32
			wallets.Update(w, s.From, func(r *wallet) { all, r.Balance = r.Balance, 0 })
			wallets.Upsert(w, s.To, func(r *wallet) { r.Balance += all })
		}, `what it does to wallets "b" depends on another row`},
		"chooses a row by another": {func(w *service.Writes, s sent) {
			rich := false
			wallets.Update(w, s.From, func(r *wallet) { rich = r.Balance > 0 })
			if rich {
				wallets.Delete(w, s.To)
			}
		}, "which rows it changes depends on"},
		"draws a key": {func(w *service.Writes, _ sent) { wallets.Put(w, uuid.NewString(), wallet{}) }, "on the clock, on chance"},
		"counts calls": {func(w *service.Writes, s sent) {
			wallets.Update(w, s.From, func(r *wallet) { calls++; r.Balance = calls })
		}, "or on a variable"},
		"nests":         {func(w *service.Writes, s sent) { wallets.Update(w, s.From, func(*wallet) { wallets.Delete(w, s.To) }) }, "its lock is not taken"},
		"panics":        {func(w *service.Writes, s sent) { wallets.Update(w, s.From, func(r *wallet) { r.Balance /= s.Amount }) }, "integer divide by zero"},
		"omits a table": {func(w *service.Writes, _ sent) { other.Delete(w, 1) }, "name the table in its Apply"},
	} {
		t.Run(name, func(t *testing.T) {
			events := []service.Event{onFunded, service.Apply("sent", c.write, wallets)}
			box := service.NewSandbox(events...)
			require.ErrorContains(t, box.Given(funded{"a", 5}, sent{"a", "b", 0}), c.want)
			r := onSQLite(t, 1).start(events...)
			r.put(funded{"a", 5})
			for range 20 {
				err := r.tryPut(sent{"a", "b", 0})
				require.ErrorContains(t, err, c.want)
				require.Equal(t, service.CodeInternal, r.CodeOf(err))
			}
		})
	}
}

func TestSandbox(t *testing.T) {
	box := service.NewSandbox(bank...)
	require.NoError(t, box.Given(funded{"a", 5}, funded{"b", 0}))
	committed, err := box.When(sending(sent{"a", "b", 3}))
	require.NoError(t, err)
	require.Equal(t, sent{"a", "b", 3}, committed)
	_, err = box.When(sending(sent{"a", "b", 3}))
	require.Equal(t, service.CodeDeclined, box.CodeOf(err))
	_, err = box.When(sending(sent{"a", "c", 1}))
	require.Equal(t, service.CodeNotFound, box.CodeOf(err))
	row, found := wallets.In(box, "a")
	require.True(t, found)
	require.Equal(t, wallet{2}, row)

	limit := service.NewEntity("limit", func(context.Context, service.View, int) (int, error) { panic("no SQL") }).Together()
	limit.Set(box, 1, 7)
	box.Now = time.Unix(5, 0)
	committed, err = box.When(func(d *service.Decision) error {
		n, _ := limit.Read(d, 1)
		return d.Put(funded{d.NewID().String(), int32(n) + int32(d.Now().Unix())})
	})
	require.NoError(t, err)
	require.EqualValues(t, 12, committed.(funded).Amount)
	require.ErrorContains(t, service.NewSandbox().Given(), "there is no kind of transaction")
}

// A failure of own SQL follows the policy, also in a kind that changes a table. Then none of its changes are made.
func TestOwnSQLFailsInAKindWithTables(t *testing.T) {
	s := onSQLite(t, 1).tables(`CREATE TABLE big (amount INT CHECK (amount < 100))`)
	s.Policy = applier.PolicySkip
	s.Tune = func(o *applier.Options) { o.IKnowThisLosesData = true }
	r := s.start(onFunded, service.On("funded", func(ctx context.Context, tx service.Tx, f funded) error {
		return tx.Exec(ctx, `INSERT INTO big VALUES ($1)`, f.Amount)
	}, service.ChangesNothing[funded]()))
	for _, amount := range []int32{1, 100, 2} {
		r.put(funded{"a", amount})
	}
	require.Equal(t, []string{"a|3"}, s.sql(allWallets))
}

// There are ten times more rows and keys than fit. Memory stays within its limit, and each key still counts.
func TestMemoryIsBounded(t *testing.T) {
	const most = 8 << 10
	s := onSQLite(t, 1)
	s.MemoryMax = most
	r, n := s.start(bank...), testrun.Size(1000, 4000, 200_000)
	for _, again := range []bool{false, true} {
		var callers errgroup.Group
		callers.SetLimit(32)
		for i := range n {
			callers.Go(func() error {
				res, err := r.Decide(t.Context(), fmt.Sprint(i), func(d *service.Decision) error { return d.Put(funded{fmt.Sprint(i % 500), 1}) })
				if err == nil && res.AlreadyDone != again {
					err = fmt.Errorf("request %d: %+v", i, res)
				}
				return err
			})
		}
		require.NoError(t, callers.Wait())
	}
	memory := r.Stats().Memory[0]
	if testrun.Short() { // more keys overfill the filter, which is then dropped
		require.Positive(t, memory.KeyBytes)
	}
	require.LessOrEqual(t, memory.Bytes+memory.KeyBytes, most)
	require.Equal(t, []string{fmt.Sprint("500|", n/500, "|", n/500)}, r.rows(3, `SELECT count(*), min(balance), max(balance) FROM wallets`))
}

// A discarded transaction was never counted, and the one that has waited behind it is applied.
func TestRowsGoOnAfterADiscard(t *testing.T) {
	s := onSQLite(t, 1)
	r, lock := s.start(bank...), waltz.LockName("wallets").Text
	r.put(funded{"a", 10})
	s.raw(0, "sent", `{"From":"a","To":"nobody","Amount":1}`, lock("a"), lock("nobody"))
	s.raw(0, "funded", `{"Wallet":"a","Amount":5}`, lock("a"))
	r.put(funded{"b", 1})
	letters, err := sqlite.OpenLetters(t.Context(), s.address)
	require.NoError(t, err)
	defer letters.Close()
	rows, err := letters.Rows(t.Context(), "test")
	require.NoError(t, err)
	_, err = letters.Discard(t.Context(), rows[0].Ref, 1, "a mistake", "the test")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return r.do(sending(sent{"a", "b", 15})) == nil }, waitMax, time.Millisecond)
	require.Equal(t, []string{"a|0", "b|16"}, r.rows(2, allWallets))
}

// A read that fails gives zero values. What the function makes of them does not count, not even a panic.
func TestAFailedReadEndsTheDecision(t *testing.T) {
	r := onSQLite(t, 4).start(bank...)
	r.put(funded{"a", 5})
	divide := func(id string) error {
		return r.do(func(d *service.Decision) error { return d.Put(funded{"b", 10 / rowOf(d, wallets, id).Balance}) })
	}
	require.NoError(t, divide("a"))
	require.Equal(t, service.CodeInvalid, r.CodeOf(divide("\x00")))
	require.Panics(t, func() { _ = divide("nobody") })
}
