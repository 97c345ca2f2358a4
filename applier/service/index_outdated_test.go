package service_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// A request can be under way when the next release removes an index. Another instance can do it.
func TestARequestOfAnInstanceThatHasLostAnIndexCanBeRepeated(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(newRoster().withNicks("nick", strings.ToLower).kind())
	r.put(enrol(1, "ann", "t0"))
	s.unseal("players.nick")
	if err := r.tryPut(enrol(2, "bob", "t0")); err != nil { // the instance may end before, during or after it
		require.Equal(t, service.CodeUnavailable, r.CodeOf(err))
	}
	err := r.ends()
	require.ErrorIs(t, err, service.ErrOutdated)
	require.Equal(t, service.CodeUnavailable, r.CodeOf(err))
}
