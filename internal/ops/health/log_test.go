package health

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

func TestTransactionsFromTheFutureAreAWarning(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	ahead.Store(int64(time.Hour))
	w := newWorld(t, embedded.Options{Server: server.Options{Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }}})
	w.append("{}")
	ahead.Store(0)
	require.Regexp(t, "ahead of its server's clock", w.now().Findings()[0])
	require.Equal(t, Warn, w.now().Level)
	ahead.Store(int64(time.Hour))
	w.await(PartLog, OK, "")
}

func TestAnOpenPartitionMustAnswerThisClient(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{})
	states := []admin.PartitionState{{Health: admin.OK, Leader: &admin.Leader{Open: true}}}
	w.confirm(states)
	require.Equal(t, admin.OK, states[0].Health)
	require.NoError(t, w.log.Close(t.Context()))
	w.o.Timeout = often
	w.confirm(states)
	require.Equal(t, admin.Unavailable, states[0].Health)
}

func TestCausesComeFirstAndOnce(t *testing.T) {
	v := newVerdict(
		newPart(PartLog, "", []Finding{{Level: Note, Text: "note"}, {Level: Risk, Text: "risk"}}),
		newPart(PartViews, "", []Finding{{Level: Bad, About: "a", Text: "behind"}, {Level: Bad, About: "b", Text: "behind"}}),
		newPart(PartServices, "", []Finding{{Level: Bad, Text: "down"}}),
	)
	require.Equal(t, []string{"down", "a; b: behind", "note"}, xslices.Map(v.Findings(), Finding.String))
	require.EqualError(t, v.Err(), "something is broken: 2 problems")
	require.True(t, v.Filter(func(f Finding) bool { return f.Runbook == runbook.Capture }).Well)
}

func TestAFarOwnerIsNamed(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		owner, other         time.Duration
		otherGivesWay, named bool
	}{
		"another region":      {owner: 20 * ms, other: ms, named: true},
		"another zone":        {owner: 4 * ms, other: ms},
		"both are far":        {owner: 90 * ms, other: 60 * ms},
		"the standby is far":  {owner: ms, other: 60 * ms},
		"an older release":    {owner: 60 * ms},
		"only a sink is near": {owner: 60 * ms, other: ms, otherGivesWay: true},
	} {
		var l Log

		l.judgeDistances([]metadata.ServerEntry{
			{Server: metadata.Server{Name: "a"}, RoundTrip: test.owner},
			{Server: metadata.Server{Name: "b", Leaving: test.otherGivesWay}, RoundTrip: test.other},
		}, []admin.ServerStatus{{Partitions: 1}, {}})

		require.Equal(t, test.named, len(l.findings) > 0, name)
		for _, f := range l.findings {
			require.Regexp(t, "^server a: .*20ms from the database, and b only 1ms.*owner=last", f.String())
		}
	}
}
