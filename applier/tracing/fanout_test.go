package tracing_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestRowsOfAFanOutContinueTheTraceOfItsCause(t *testing.T) {
	type (
		shelved struct{ ID int }
		swept   struct{}
	)
	boxes := service.NewTable[int, struct{ Dusty bool }]("boxes")
	all := service.NewKeyGroup(boxes, "all", func(int) bool { return true })
	w := newWorld(t)
	s, _ := start(t, w.options("shop", onSQLite(t)),
		service.Apply("shelved", func(w *service.Writes, s shelved) { boxes.Put(w, s.ID, struct{ Dusty bool }{}) }, boxes),
		service.Apply("swept", func(*service.Writes, swept) {}),
		service.ForEach("dust", all, func(swept) bool { return true }, func(*service.Decision, swept, int, struct{ Dusty bool }) error {
			return service.Unchanged()
		}))
	put(t, s, shelved{1})
	put(t, s, swept{})
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(w.paths(), func(path string) bool {
			return strings.Contains(path, "append swept > ") && strings.HasSuffix(path, "decide dust: shop ok")
		})
	}, waitMax, 5*time.Millisecond)
}
