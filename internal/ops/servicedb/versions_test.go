package servicedb

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// A restore has lost a record of the fence, which version 1 has seen.
func TestVersionOfALostLogIsNotActive(t *testing.T) {
	version := func(number, admitted int, log string) Version {
		v := Version{Service: "shop", Marks: []viewstate.Mark{{LogID: log}}}
		v.Summary = viewstate.Summary{Version: number, Served: true, Admitted: admitted}
		return v
	}
	s := &Survey{Versions: []Version{version(1, 2, "lost"), version(2, 1, "restored")}}
	s.findActive(t.Context(), nil)
	require.False(t, s.Versions[0].Active)
	require.True(t, s.Versions[1].Active)
}
