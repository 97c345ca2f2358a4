package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

func TestHistoryOfARow(t *testing.T) {
	t.Parallel()
	type touched struct{ N int }
	type pair struct {
		Text string
		N    int
	}
	type row struct{ Uses int }
	numbers := service.NewTable[int, row]("numbers").PartitionBy(func(n int) string { return fmt.Sprint(n) })
	texts := service.NewTable[string, row]("texts").PartitionBy(func(s string) string { return s })
	pairs := service.NewTable[pair, row]("pairs").PartitionBy(func(p pair) string { return fmt.Sprint(p.N) })
	log := (&payouts{t: t}).serveLog(t.TempDir())
	o := service.Options{Name: "rows", Log: log.address, Database: sqlite.At(sqliteFile(t)), Logger: slog.New(slog.DiscardHandler)}
	s, err := service.Open(t.Context(), o, service.Apply("touched", func(w *service.Writes, v touched) {
		use := func(r *row) { r.Uses++ }
		numbers.Upsert(w, v.N, use)
		texts.Upsert(w, fmt.Sprint(v.N), use)
		pairs.Upsert(w, pair{"a/b", v.N}, use)
	}, numbers, texts, pairs))
	require.NoError(t, err)
	defer parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, s.Run(ctx)) })()

	type place struct {
		Partition waltz.Partition
		ID        waltz.ID `json:"transaction_id"`
	}
	histories := map[int][]place{}
	for _, n := range []int{-1, 1, 2, 3, 1, -1} {
		res, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(touched{n}) })
		require.NoError(t, err)
		histories[n] = append(histories[n], place{res.Partition, res.ID})
	}
	read := func(want int, args ...string) string {
		stdout, stderr, code := runHere(append([]string{"log", "read", "--log", log.address, "--row"}, args...))
		require.Equal(t, want, code, stderr)
		return stdout + stderr
	}
	for n, want := range histories {
		for _, table := range []string{"numbers:", "texts:", "pairs:a%2Fb/"} {
			var got struct{ Transactions []place }
			require.NoError(t, json.Unmarshal([]byte(read(0, fmt.Sprint(table, n), "-o", "json")), &got))
			require.Equal(t, want, got.Transactions)
		}
	}
	only := histories[2][0]
	require.Regexp(t, fmt.Sprintf(`^partition +id .*\n +%d +%d +touched .*\{"N":2\}\n$`, only.Partition, only.ID), read(0, "numbers:2"))
	require.Contains(t, read(0, "numbers:2", "--partition", fmt.Sprint(1-only.Partition)), "no transaction has changed")
	require.Contains(t, read(2, ""), "want TABLE:KEY")
}
