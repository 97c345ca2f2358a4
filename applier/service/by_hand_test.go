package service_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
)

const allSales = "SELECT seat, customer FROM sales ORDER BY 1"

func TestAConstraintBlocksOnlyItsRows(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		type resale sale
		type audited sale
		events := []service.Event{
			onSale, judge("sold", "SELECT count(*) AS n FROM sales").Event(),
			service.Apply("resold", func(w *service.Writes, v resale) { sales.Put(w, v.Seat, sale(v)) }, sales),
			service.Apply("audited", func(w *service.Writes, v audited) { sales.Put(w, v.Seat, sale(v)) }, sales),
			service.On("audited", func(context.Context, service.Tx, audited) error { return nil }, service.ChangesNothing[audited]()),
		}
		s.NoRehearsals = true
		r := s.start(events...)
		r.put(sale{"A1", 1})
		s.changeByHand("CREATE UNIQUE INDEX by_hand ON sales (customer)")
		require.Contains(t, s.asReader().findingsAt("warning", events...), `the table sales has the unique index "by_hand"`)

		r.put(sale{"A2", 1}, resale{"A3", 1}, audited{"A4", 1}, sale{"B1", 2})

		require.Equal(t, []string{"A1|1", "B1|2"}, s.sql(allSales))
		require.Equal(t, []string{"2"}, s.sql("SELECT n FROM sold"))
		for _, seat := range []string{"A2", "A3", "A4"} {
			s.eventually(func() bool {
				_, err := sales.Get(t.Context(), r.Service, seat)
				return r.CodeOf(err) == service.CodeUnavailable
			})
		}
	})
}

func TestAChosenPolicyStillStopsAtAConstraint(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.Tune = func(o *applier.Options) { o.Policy = applier.PolicyStop }
	r := s.start(onSale)
	r.put(sale{"A1", 1})
	s.changeByHand("CREATE UNIQUE INDEX by_hand ON sales (customer)")

	s.raw(0, "sold", `{"Seat":"A2","Customer":1}`, seatLock("A2"))

	require.ErrorContains(t, r.ends(), "SQLITE_CONSTRAINT_UNIQUE")
}

func TestAPlanNamesChecksForeignKeysAndPublicWriters(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql", "mariadb"}, 1, func(t *testing.T, s site) {
		type list struct{ Items []string }
		lists := service.NewTable[int64, list]("lists")
		listed := service.Apply("listed", func(w *service.Writes, l list) { lists.Put(w, 1, l) }, lists)
		s.after([]service.Event{listed}, list{[]string{"a"}})
		require.Empty(t, s.findingsAt("warning", listed))
		public := "PUBLIC"
		if s.system != "postgresql" {
			public = "''@'nowhere.invalid'"
			s.changeByHand("CREATE USER IF NOT EXISTS " + public)
		}

		s.changeByHand("ALTER TABLE lists ADD CONSTRAINT positive CHECK (id > 0)", "GRANT DELETE ON lists TO "+public,
			"CREATE TABLE mine (list bigint, FOREIGN KEY (list) REFERENCES lists (id))")

		warnings := s.findingsAt("warning", listed)
		require.Contains(t, warnings, `the constraint "positive"`)
		require.Contains(t, warnings, `the foreign key from "mine"`)
		require.Contains(t, warnings, "may write 1 table of the service, such as lists")
	})
}

func TestAnUnchangedBuildStartsAfterAnUpdateAndTheDamageStaysKnown(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		kind := fullRoster().kind()
		first := s.start(kind)
		first.put(enrol(1, "ann", "red"))
		s.eventually(func() bool {
			record := s.sql("SELECT record FROM waltz_service_records")[0]
			return strings.Contains(record, "index_builds") && strings.Count(record, "swept") == 2
		})
		require.NoError(t, first.stop())
		readOnly := func() *service.Verification {
			v, err := service.VerifyReadOnly(t.Context(), s.Options, kind)
			require.NoError(t, err)
			return v
		}
		known := func() bool { return !readOnly().KnownDamage.IsZero() }
		record := func() {
			_, err := service.Verify(t.Context(), s.Options, kind)
			require.NoError(t, err)
		}

		s.changeByHand("UPDATE players SET nick = 'eve'")
		require.False(t, known())
		require.Empty(t, s.findingsAt("refusal", kind))
		s.after([]service.Event{kind}, enrol(2, "bob", "red"))
		require.True(t, known())

		s.changeByHand("UPDATE players SET nick = 'ann' WHERE nick = 'eve'")
		s.after([]service.Event{kind}, enrol(3, "cy", "red"))
		require.Contains(t, readOnly().String(), "waltz status does not know this result")
		if s.system != "sqlite" {
			require.NotEmpty(t, s.asReader().requireVerified(kind).NotRecorded)
		}
		require.True(t, known(), "neither a restart nor a verification without write access clears it")
		record()
		require.False(t, known())

		s.changeByHand("DELETE FROM players")
		record()
		require.True(t, known())
	})
}

func TestADeadLetterFailsOnlyTheReadsOfItsTables(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		sold := judge("sold", "SELECT count(*) AS n FROM sales")
		doubled := judge("doubled", "SELECT 2 * n AS n FROM sold")
		funds := judge("funds", "SELECT count(*) AS n FROM wallets")
		r := s.start(onSale, onFunded, sold.Event(), doubled.Event(), funds.Event())
		r.put(funded{"a", 1})
		get := func(report judged) error {
			_, err := report.Get(t.Context(), r.Service, "")
			return err
		}
		count := func(from string, tables ...service.AnyTable) error {
			return r.ReadTables(t.Context(), func(ctx context.Context, v service.View) error {
				return v.QueryRow(ctx, "SELECT count(*) FROM "+from).Scan(new(int))
			}, tables...)
		}

		s.raw(1, "sold", "not JSON", seatLock("A1"))

		require.NoError(t, get(funds))
		require.NoError(t, count("wallets", wallets))
		for i, err := range []error{get(sold), get(doubled), count("wallets", sales), count("sales", wallets), count("wallets")} {
			require.ErrorAs(t, err, new(*txcontext.IncompleteError), i)
		}

		s.raw(0, "unknown", "{}", seatLock("A2"))
		require.ErrorAs(t, get(funds), new(*txcontext.IncompleteError), "it may change any table")
	})
}

func TestANewVersionKeepsDiscards(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s.Tune = func(o *applier.Options) { o.Internal.LettersEvery = 20 * time.Millisecond }
		old := s.start(onSale)
		old.put(sale{"A1", 1})
		s.changeByHand("CREATE UNIQUE INDEX by_hand ON sales (customer)")
		s.raw(0, "sold", `{"Seat":"A2","Customer":1}`, seatLock("A2")) // new tables could apply it
		s.raw(0, "sold", "not JSON", seatLock("A3"))
		old.requireBlocked("A3")
		s.discard(1)
		s.discard(2)
		s.eventually(func() bool { return old.tryPut(sale{"A2", 2}) == nil })
		next := s.version(2)
		require.Contains(t, next.findingsAt("change", onSale), "skip 2 transactions that an operator has discarded")
		require.NotContains(t, next.planText(onSale), "would become a dead letter")

		r := next.start(onSale)

		s.eventually(func() bool { return r.Check(t.Context()) == nil })
		require.Equal(t, []string{"A1|1", "A2|2"}, r.rows(2, allSales))
		require.Equal(t, []string{"discarded|a mistake"}, r.rows(2, "SELECT DISTINCT state, reason FROM waltz_dead_letters"))
		s.eventually(func() bool { return r.tryPut(sale{"A3", 3}) == nil })
		v, err := service.Verify(t.Context(), next.Options, onSale)
		require.NoError(t, err)
		require.True(t, v.OK())
	})
}

func TestACorrectionIsADecision(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 2, func(t *testing.T, s site) {
		kind := fullRoster().kind()
		r := s.start(kind)
		r.put(enrol(1, "ann", "red"), enrol(2, "bbo", "red"))
		rename := func(nick string) (*service.Corrected, error) {
			data, _ := json.Marshal(enrol(2, nick, "red"))
			return service.Commit(t.Context(), s.Options, service.Correction{Kind: "enrolled", JSON: data}, kind)
		}

		_, taken := rename("Ann")
		done, err := rename("bob")

		require.Equal(t, service.CodeDeclined, r.CodeOf(taken))
		require.NoError(t, err)
		require.Contains(t, string(done.Rows[0].Before), `"nick":"bbo"`)
		require.Equal(t, []string{"ann", "bob"}, r.rows(1, "SELECT nick FROM players ORDER BY 1"))
		require.Equal(t, service.CodeDeclined, r.CodeOf(r.tryPut(enrol(3, "Bob", "red"))))
	})
}

func TestARefusedRowCausesNothing(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	post := postOffice{reply: func(context.Context, lent) (any, error) { return nil, nil }}
	r := s.start(withLibrary(post.effect().With(service.ReactionOptions{Attempts: 1}))...)
	r.put(lent{"first"})
	s.changeByHand("CREATE UNIQUE INDEX only_one ON loans ((1))")

	r.put(lent{"second"})

	soon(t, "both are settled", func() bool { return len(s.logged("waltz.aside:"))+len(s.logged("waltz.done:")) == 2 })
	require.Equal(t, map[string]int{"first": 1}, post.calls())
}

func TestADiscardDuringARebuildStopsTheTakeover(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(onSale)
	old.put(sale{"A1", 1})
	s.changeByHand("CREATE UNIQUE INDEX by_hand ON sales (customer)")
	s.raw(0, "sold", `{"Seat":"A2","Customer":1}`, seatLock("A2"))
	old.requireBlocked("A2")
	next, err := service.Open(t.Context(), s.version(2).Options, onSale)
	require.NoError(t, err)

	s.discard(1)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.ErrorContains(t, next.Run(ctx), "which version 1 has discarded since")
}
