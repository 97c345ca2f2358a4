package host

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// The memory of a stream must not grow if there is always at least one append without an
// answer (I9).
func TestLaneStaysAsLongAsWhatWaits(t *testing.T) {
	a := &appendStream{wake: make(chan struct{}, 1), lanes: map[txn.Partition]*lane{}}
	l := a.lane(0)
	const waiting = 10
	seq, wrong := uint64(0), 0
	for ; seq < waiting; seq++ {
		l.push(seq)
	}

	// The runtime counts the allocations of the whole process. So compare bytes: a lane that grows, or that allocates
	// for each append, takes at least 8 for each.
	const appends = 200_000
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range appends {
		l.push(seq)
		l.durable(session.Appended{}, nil)
		if l.answer.Seq != seq-waiting {
			wrong++
		}
		seq++
	}
	runtime.ReadMemStats(&after)

	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(appends))
	require.Zero(t, wrong)
}
