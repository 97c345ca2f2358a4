package fence

import (
	"context"
	"database/sql"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

func terms(number int, features ...string) Terms { return Terms{Number: number, Features: features} }

// history returns records with the IDs 10, 20 and so on.
func history(all ...Terms) *History {
	h := &History{Service: "shop"}
	for i, t := range all {
		tx := h.Next(t, waltz.None)
		h = h.With(&waltz.Committed{ID: waltz.ID(10 * (i + 1)), Header: tx.Header, Key: tx.Key, Data: tx.Data})
	}
	return h
}

func TestStanding(t *testing.T) {
	for name, c := range map[string]struct {
		history *History
		program Terms
		want    Standing
	}{
		"no fence":                {history(), terms(0), Admitted},
		"first fence":             {history(), terms(1), Raising},
		"taken over":              {history(terms(1)), terms(0), Fenced},
		"rolled back to it":       {history(terms(1), terms(0)), terms(0), Admitted},
		"rolled back from it":     {history(terms(1), terms(0)), terms(1), Fenced},
		"below the highest":       {history(terms(2), terms(0)), terms(1), Fenced},
		"above a rollback":        {history(terms(1), terms(0)), terms(2), Raising},
		"new feature":             {history(terms(1, "a")), terms(1, "a", "b"), Raising},
		"same features":           {history(terms(1, "a", "b")), terms(1, "b", "a"), Admitted},
		"missing feature":         {history(terms(1, "a")), terms(1, "b"), Fenced},
		"feature was rolled back": {history(terms(1, "a"), terms(1)), terms(1, "a"), Fenced},
	} {
		require.Equal(t, c.want, c.history.Standing(&c.program), name)
	}
}

// The log keeps these forever.
func TestFormatOfARecord(t *testing.T) {
	require.Equal(t, txn.HeaderOf(Kind), Header)
	h := history(terms(1))
	require.Equal(t, waltz.Transaction{
		Header: Header, Key: "waltz.fence:shop:2", Data: []byte(`{"service":"shop","fence":2,"version":3}`),
		Locks: []waltz.Lock{waltz.LockName("waltz.fence").Text("shop").Write()}, Unseen: 18,
	}, h.Next(Terms{Number: 2, Version: 3}, 17))
	require.Equal(t, 0, h.At(10).Number, "a record holds after itself")
	require.Equal(t, 1, h.At(11).Number)
	require.Same(t, h, h.With(&waltz.Committed{ID: 20, Header: Header, Key: "waltz.fence:bank:2", Data: []byte(`{"fence":5}`)}))
	damaged := h.With(&waltz.Committed{ID: 20, Header: Header, Key: "waltz.fence:shop:2", Data: []byte(`{"fence":5,"version":""}`)})
	require.Equal(t, []Entry{{10, terms(1)}, {20, terms(1)}}, damaged.Entries)
	require.Len(t, h.Entries, 1)
}

type log []waltz.Committed

func (l log) Fetch(_ context.Context, _ waltz.Partition, ids []waltz.ID) (all []waltz.Committed, _ error) {
	for _, id := range ids {
		all = append(all, l[id])
	}
	return all, nil
}

// Whenever an instance asks its tables, it learns what a reader of the whole log knows. That holds
// also if somebody has used a key before its turn.
func TestLoadAgreesWithTheLog(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	exec := func(statement string, args ...any) {
		_, err := db.Exec(statement, args...)
		require.NoError(t, err)
	}
	exec(`CREATE TABLE waltz_high_water_marks AS SELECT 'shop' name, 1 version, 0 "partition", 1 number`)
	exec(`CREATE TABLE waltz_keys (number, business_key, transaction_id)`)
	view := viewstate.On(sqltable.Standard(db), sqldialect.SQLite)
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		exec(`DELETE FROM waltz_keys`)
		var all log
		read := history()
		loaded := history()
		for id, n := range random.Perm(3) {
			tx := read.Next(terms(n), waltz.None)
			all = append(all, waltz.Committed{ID: waltz.ID(id), Header: Header, Key: read.key(n + 1), Data: tx.Data})
			exec(`INSERT INTO waltz_keys VALUES (1, ?, ?)`, all[id].Key, id)
			read = read.With(&all[id])
			if random.IntN(3) > 0 {
				loaded, err = loaded.Load(t.Context(), view, all, 0)
				require.NoError(t, err)
				require.Equal(t, read, loaded, "seed %d", seed)
			}
		}
	}
}
