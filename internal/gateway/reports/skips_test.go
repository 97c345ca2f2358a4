package reports_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestASkippedKindWithLocksRefusesDecisions(t *testing.T) {
	t.Parallel()
	for name, source := range map[string]string{
		"the kind is not read": "kinds: { sold: { Item: text } }",
		"the kind has no rule": "record: { Item: text }",
		"the kind is declared": "kinds: { sold: { Item: text }, 77: { Item: text } }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := waltztest.New(t, 2)
			client := log.Client()
			db := sqliteFile(t)
			file := func(ignore, counter string) *shop {
				const form = "sink: sales\nsource: { %s %s }\nviews: [{ table: totals, kind: sold, key: { item: d.Item }, count: %s }]"
				sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, form, source, ignore, counter), sinks.Options{DB: db})
				require.NoError(t, err)
				return &shop{t, client, sink}
			}
			after := func(header waltz.Header, key string, locks ...waltz.Lock) string {
				id := log.Append(1, waltz.Transaction{Header: header, Key: key, Data: []byte(`{"Item":"tea"}`), Locks: locks})
				return fmt.Sprint(totals, "?for=decision&after=1:", id)
			}
			const held = 77
			tea := waltz.LockName("item").ID(1).Append()
			file("", "n").run()
			a := file("", "n").serve(reports.Options{})
			a.get(after(sold.Header, "", tea))
			a.get(after(held, "a key", waltz.TraceContext{}.Locks()...))
			a.get(after(held, "", tea, waltz.LockName(txn.BookkeepingLock).ID(0).Append()))
			a.get(after(fence.Header, "", tea))
			a.get(after(sold.Header, "", tea))

			a.refused(after(held, "", tea), "409 not-for-decisions", `kind "77", and transaction 1:5`)
			later := after(sold.Header, "", tea)
			a.refused(later, "409 not-for-decisions", "source.ignore")
			a.get(totals)
			file("", "n").serve(reports.Options{}).refused(later, "409 not-for-decisions", "transaction 1:5")
			file(", ignore: [77]", "n").serve(reports.Options{}).get(later)
			file(", ignore: [77]", "other").serve(reports.Options{}).refused(later, "409 not-for-decisions", "other rules")

			mistake, err := client.Fetch(t.Context(), 1, []waltz.ID{5})
			require.NoError(t, err)
			log.Append(1, void.Transaction(&mistake[0], "77", "a mistake", "a test"))
			afterVoid := after(sold.Header, "", tea)
			searched := func() bool { return a.do(afterVoid).Status != http.StatusServiceUnavailable }
			require.Eventually(t, searched, time.Minute, 10*time.Millisecond, "the sink searches for a later one of that kind")
			a.get(afterVoid)
			a.refused(after(held, "", tea), "409 not-for-decisions", "transaction 1:9")
		})
	}
}
