package session_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

func TestTrim(t *testing.T) {
	ours := []session.StampStart{{Stamp: 3, First: 0}, {Stamp: 5, First: 6}}
	other := []session.StampStart{{Stamp: 3, First: 0}, {Stamp: 4, First: 6}}
	for _, test := range []struct {
		name string
		m    session.Trim
		last txn.ID // afterwards
		why  session.Reason
	}{
		{"nothing", session.Trim{Session: 5}, 9, 0},
		{"some records", session.Trim{Session: 5, Start: 6, Stamp: 3}, 9, 0},
		{"all records", session.Trim{Session: 5, Start: 10, Stamp: 5}, 9, 0},
		{"with a map that is not needed", session.Trim{Session: 5, Start: 8, Stamp: 5, Map: ours}, 9, 0},
		{"beyond the end", session.Trim{Session: 5, Start: 20, Stamp: 5, Map: ours}, 19, 0},
		{"beyond the end without a map", session.Trim{Session: 5, Start: 20, Stamp: 5}, 9, session.Mismatch},
		{"beyond the end of another log", session.Trim{Session: 5, Start: 20, Stamp: 4, Map: other}, 9, session.Mismatch},
		{"with a map of other records", session.Trim{Session: 5, Start: 20, Stamp: 5, Map: other}, 9, session.Malformed},
		{"after another record", session.Trim{Session: 5, Start: 7, Stamp: 3}, 9, session.Mismatch},
		{"by a lower session", session.Trim{Session: 4, Start: 6, Stamp: 3}, 9, session.Fenced},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := replicaAt(t)
			test.m.Replica = self
			write, err := s.CheckTrim(&test.m)
			checkRefusal(t, test.why, err)
			require.Equal(t, err == nil && test.m.Start > 0, write)
			if !write {
				return
			}
			s.ApplyTrim(test.m.Start, test.m.Map)
			p := s.Promise()
			require.Equal(t, []txn.ID{test.m.Start, test.m.Start - 1, test.last}, []txn.ID{p.Start, p.Committed, p.Last})
			require.Equal(t, ours, p.Map)
			write, err = s.CheckTrim(&test.m)
			require.NoError(t, err)
			require.False(t, write, "a repeat")
		})
	}
}
