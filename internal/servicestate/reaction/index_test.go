package reaction_test

import (
	"cmp"
	"database/sql"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// These are in logs for ever.
func TestStoredForms(t *testing.T) {
	task := reaction.Task{Lane: reaction.Lane{Service: "shop", Reaction: "charge", Partition: 12}, ID: 4711, Stamp: 255}
	require.Equal(t, txn.HeaderOf("waltz.reaction"), reaction.Header)
	require.Equal(t, txn.HeaderOf("waltz.due"), reaction.NoHeader)
	require.Equal(t, "waltz.claim:shop:charge:12:000000000000001a", task.ClaimKey(26))
	require.Equal(t, "waltz.done:shop:charge:12:0000000000001267:ff", task.DoneKey())
	require.Equal(t, "waltz.aside:shop:charge:12:0000000000001267:ff:0000000000000002", task.AsideKey(2))
	require.Equal(t, "waltz.ask:shop:charge:12:00000000000f4240", task.AskKey(time.Unix(1, 0)))
	r := reaction.Record{
		Step: reaction.Claimed, Service: "shop", Reaction: "charge", Cause: &reaction.Position{Partition: 1, ID: 2},
		Claim: &reaction.Claim{Number: 3, Owner: "o", Header: 4, Start: 5, Settled: 6, Log: "l"}, Range: &reaction.Range{First: 7, Last: 8},
	}
	require.JSONEq(t, `{"step":"claimed","service":"shop","reaction":"charge","cause":{"partition":1,"id":2},
		"claim":{"number":3,"owner":"o","header":4,"start":5,"settled":6,"log":"l"},"range":{"first":7,"last":8}}`, string(r.Data()))

	task = reaction.Task{Lane: reaction.Lane{Service: strings.Repeat("s", 64), Reaction: strings.Repeat("r", 64), Partition: 1<<31 - 1}, ID: 1<<63 - 1, Stamp: -1}
	require.LessOrEqual(t, len(task.AsideKey(0)), 255)
}

// The list is compared with a map, for names that begin like each other, and for tasks whose rounds cross the end of a page.
func TestListIsWhatWasSetAsideAndHasNoOutcome(t *testing.T) {
	db, err := sqldb.Open("sqlite://" + filepath.Join(t.TempDir(), "keys.db"))
	require.NoError(t, err)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	exec := func(query string, args ...any) {
		_, err := tx.ExecContext(t.Context(), query, args...)
		require.NoError(t, err)
	}
	exec(`CREATE TABLE waltz_high_water_marks (name, version, "partition", number, high_water_mark DEFAULT 0, epoch DEFAULT 0,
			open_letters DEFAULT 0, applied DEFAULT 0, skipped DEFAULT 0, state DEFAULT '', last_error_code DEFAULT '', log_id DEFAULT '');
		INSERT INTO waltz_high_water_marks (name, version, "partition", number) VALUES ('shop', 1, 0, 7), ('shop', 1, 1, 8), ('shop', 2, 0, 9);
		CREATE TABLE waltz_keys (number, business_key, transaction_id, PRIMARY KEY (number, business_key))`)
	var want []reaction.Aside
	random, next := rand.New(rand.NewPCG(1, 2)), txn.ID(0)
	add := func(number int, key string) txn.ID {
		next++
		exec(`INSERT INTO waltz_keys VALUES (?, ?, ?)`, number, key, int64(next))
		return next
	}
	for id := range txn.ID(900) {
		lane := reaction.Lane{Service: []string{"shop", "shop", "shop", "shop2"}[random.IntN(4)], Reaction: []string{"mail", "mail-2"}[random.IntN(2)], Partition: txn.Partition(id % 2)}
		a := reaction.Aside{Task: reaction.Task{Lane: lane, ID: id, Stamp: 5}, Round: random.IntN(6)}
		for round := range a.Round + 1 {
			a.Record = add(7+int(lane.Partition), a.AsideKey(round))
		}
		namesake := a.Task
		namesake.Stamp++
		switch random.IntN(4) {
		case 0:
			add(7+random.IntN(2), a.DoneKey())
			continue
		case 1:
			add(7, namesake.DoneKey())
			add(9, a.DoneKey())
		}
		if lane.Service == "shop" {
			want = append(want, a)
		}
	}
	add(7, "waltz.aside:shop:not one of ours")
	require.NoError(t, tx.Commit())

	got := list(t, db)
	slices.SortFunc(got, func(a, b reaction.Aside) int { return cmp.Compare(a.ID, b.ID) })
	require.Equal(t, want, got)
}

func list(t *testing.T, db *sql.DB) (all []reaction.Aside) {
	require.NoError(t, reaction.List(t.Context(), db, sqldialect.SQLite, "shop", func(l reaction.Listed) bool {
		all = append(all, l.Aside)
		return true
	}))
	return all
}
