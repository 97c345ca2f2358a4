package wire

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestADenialIsReadBackFromItsMessage(t *testing.T) {
	missing := errors.New("no role")
	require.Equal(t, "permission denied: no role", Deny(missing).Message, "released clients know this prefix")
	for _, refusal := range []*Error{Deny(missing), DenyResend(missing)} {
		why, is := Denial(refusal.Message)
		require.True(t, is)
		require.Regexp(t, "^no role", why)
	}
	_, is := Denial("open a file: permission denied: no role")
	require.False(t, is)
}
