package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRightsOnATableWithAColumnWithoutADefault(t *testing.T) {
	onServers(t, func(r report) {
		w := newWorkbench(r.T, r.db)
		s := r.sink(1, "set: { n: d.n }")
		w.ownTables(s, 1, nil)
		_, err := s.Rights(r.Context())
		require.NoError(r, err)
	})
}
