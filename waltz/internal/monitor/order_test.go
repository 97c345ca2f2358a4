package monitor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

func refuse(t *testing.T, l *Lane, reason Reason, numbers ...uint64) {
	t.Helper()
	for _, n := range numbers {
		_, err := l.Refused(n, Outcome{Reason: reason, ID: 100})
		require.NoError(t, err)
	}
}

func nextNames(l *Lane) string {
	_, group := l.Next(roomy)
	return names(group)
}

func TestResendsKeepTheOrderOfTheCalls(t *testing.T) {
	// Each case begins with a, b and c sent, and d waiting. It returns the lane that sends next.
	for name, play := range map[string]func(*testing.T, *Monitor, *Lane) *Lane{
		"mark too old": func(t *testing.T, _ *Monitor, l *Lane) *Lane {
			refuse(t, l, MarkTooOld, 0, 1, 2)
			return l
		},
		"refused out of order": func(t *testing.T, m *Monitor, l *Lane) *Lane {
			refuse(t, l, NotOpen, 2, 0, 1)
			m.Release()
			return l
		},
		"released one by one": func(t *testing.T, m *Monitor, l *Lane) *Lane {
			for n := range uint64(3) {
				refuse(t, l, NotOpen, n)
				m.Release()
			}
			return l
		},
		"broken after a refusal": func(t *testing.T, _ *Monitor, l *Lane) *Lane {
			refuse(t, l, MarkTooOld, 0)
			l.Break()
			l.Open()
			return l
		},
		"moved between refusals": func(t *testing.T, m *Monitor, l *Lane) *Lane {
			other := m.NewLane()
			other.Open()
			refuse(t, l, NotOwner, 0)
			m.Route([]*Lane{other})
			m.Release()
			l.Break()
			return other
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := newMonitor(Limits{roomy, roomy})
			addAll(m, "a b c")
			l.Next(roomy)
			addAll(m, "d")
			require.Equal(t, "a b c d", nextNames(play(t, m, l)))
		})
	}
}

func TestNothingOvertakesAnAppendWhoseMarkIsTooOld(t *testing.T) {
	m := New(2, Limits{roomy, roomy})
	l := m.NewLane()
	m.Route([]*Lane{l, l})
	l.Open()
	addAll(m, "a b")
	l.Next(roomy)
	old := addAll(m, "c")[0]
	refuse(t, l, MarkTooOld, 0)
	require.False(t, l.Sendable(), "the refusal of b is on its way")

	m.Add(&Attempt{Shell: "d", SentMark: 100})
	m.Add(&Attempt{Shell: "other", SentMark: txn.None, Partition: 1})
	require.True(t, l.Sendable())
	require.Equal(t, "other", nextNames(l))

	refuse(t, l, MarkTooOld, 1)
	require.Equal(t, "a b c d", nextNames(l))
	require.EqualValues(t, 100, old.SentMark, "otherwise c is refused, and d is not")
}
