package waltz

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The fake server lacks the calls for kinds, as older releases do.
func TestAnOldServerHasNoNamesAndRefusesNone(t *testing.T) {
	c, err := Dial(t.Context(), "waltz://"+newFakeLog(1).start(t).addr, Options{})
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, c.DeclareKinds(t.Context(), "ordered"))
	names, err := c.Kinds(t.Context())
	require.NoError(t, err)
	require.Empty(t, names)
	_, err = c.Append(t.Context(), 0, Transaction{Header: NewKind[int]("ordered").Header})
	require.NoError(t, err)
}
