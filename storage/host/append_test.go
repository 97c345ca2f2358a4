package host

import (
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
	require.Zero(t, testing.AllocsPerRun(1, func() {
		for range 100_000 {
			l.push(seq)
			l.durable(session.Appended{}, nil)
			if l.answer.Seq != seq-waiting {
				wrong++
			}
			seq++
		}
	}))
	require.Zero(t, wrong)
}
