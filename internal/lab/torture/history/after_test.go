package history_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
)

func TestChainsAreChecked(t *testing.T) {
	// check checks a log of a, b and c, which write the same lock. c rests on base.
	check := func(base string, refused ...history.Op) error {
		h := history.History{Ops: refused, Logs: map[txn.Partition][]history.Entry{}}
		for i, name := range []string{"a", "b", "c"} {
			id := txn.ID(i)
			o := history.Op{Name: name, Data: []byte(name), Locks: []txn.Lock{{Hash: 1, Mode: txn.LockWrite}}, Mark: id - 1, Outcome: history.Committed, ID: id}
			if name == "c" {
				o.Mark, o.After = txn.None, []history.After{{Lock: 1, Name: base}}
			}
			h.Ops, h.Logs[0] = append(h.Ops, o), append(h.Logs[0], history.Entry{ID: id, Data: o.Data})
		}
		return h.Check()
	}
	lost := func(base string, to txn.ID) history.Op {
		return history.Op{
			Name: "d", Locks: []txn.Lock{{Hash: 1, Mode: txn.LockWrite}}, After: []history.After{{Lock: 1, Name: base}},
			Mark: txn.None, Outcome: history.Conflict, ID: to,
		}
	}
	require.NoError(t, check("b"))
	require.ErrorContains(t, check("a"), "not the last one")
	require.ErrorContains(t, check("never committed"), "not the last one")
	require.NoError(t, check("b", lost("b", 2)))
	require.ErrorContains(t, check("b", lost("b", 0)), "none of its locks")
}
