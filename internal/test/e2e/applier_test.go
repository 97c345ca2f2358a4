package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// TestApplierKilledAtEveryStep kills one applier after the other on the same view. The
// first ones die after the first compare-and-set, after the first statement, before
// COMMIT and after COMMIT. The next ones die when they get to these steps for the second
// time, and so on, until one reaches the end of the log. After each kill, the view holds
// exactly what its mark says (I7). In the end it is equal to the view of an applier that
// was never killed.
func TestApplierKilledAtEveryStep(t *testing.T) {
	testrun.Long(t)
	s := newServer(t, 2)
	// An applier that dies in round n has committed at most n+1 batches of three transactions. So
	// three rounds of four appliers take at most 108 transactions, however they are scheduled.
	logs := fillBank(t, s, 150)
	view, calm := filepath.Join(t.TempDir(), "view.db"), filepath.Join(t.TempDir(), "calm.db")
	viewer := func(name, path string, stage driver.Stage, nth int) *child {
		return startWorker(t, job{Kind: "view", Name: name, Log: s.url(), View: path, CrashStage: stage, CrashAt: nth, ToEnd: true})
	}
	deaths, died := 0, true
	for ; died; deaths++ {
		stage, nth := driver.Stage(deaths%4), 1+deaths/4
		p := viewer(fmt.Sprintf("applier that dies at stage %d, time %d", stage, nth), view, stage, nth)
		<-p.Ended()
		requireExact(t, view, logs)
		lines, _ := p.have()
		if died = len(lines) > 0; !died {
			require.NoError(t, p.Wait(t.Context()), p.stderr())
		}
	}
	t.Logf("%d appliers were killed", deaths-1)
	require.Greater(t, deaths, 12, "every stage several times")
	viewer("undisturbed applier", calm, 0, 0).wait(t)
	for p, mark := range requireExact(t, view, logs) {
		require.Equal(t, waltz.ID(len(logs[p])-1), mark)
		require.Equal(t, readBank(t, calm, p), readBank(t, view, p))
	}
}

// fillBank appends movements to the log. It does not need a view.
func fillBank(t *testing.T, s *devServer, count int) map[waltz.Partition][]history.Entry {
	t.Helper()
	c := s.client(waltz.Options{})
	defer func() { require.NoError(t, c.Close()) }()
	for i := range count {
		tx := waltz.Transaction{}
		v := movement{From: outside, To: 1, Amount: 5}
		if i/s.partitions%2 == 1 {
			v = movement{From: 1, To: 2, Amount: 3}
		}
		require.NoError(t, moved().Put(&tx, named[movement]{Name: fmt.Sprint("movement-", i), Value: v}))
		_, err := c.Append(t.Context(), waltz.Partition(i%s.partitions), tx)
		require.NoError(t, err)
	}
	return s.logs()
}
