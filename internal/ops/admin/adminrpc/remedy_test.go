package adminrpc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

func TestARefusalKeepsItsCommands(t *testing.T) {
	const on = "waltz storage availability on --storage 10.0.0.1:7 --partition 3"
	commands := func(sent error) []string {
		var e *admin.RemedyError
		require.ErrorAs(t, fromStatus(toStatus(sent)), &e)
		require.ErrorIs(t, e, admin.ErrRefused)
		return e.Commands
	}
	refusal := fmt.Errorf("%w: s1 is only out of service: %s", admin.ErrRefused, on)

	require.Equal(t, []string{on}, commands(&admin.RemedyError{Err: refusal, Commands: []string{on}}))
	require.Empty(t, commands(refusal))
}
