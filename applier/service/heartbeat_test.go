package service

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestHeartbeatsQuoteNoValues(t *testing.T) {
	require.NoError(t, redacted(nil))
	require.NotContains(t, redacted(errors.New("duplicate entry 'ann'")).Error(), "ann")
	for _, cause := range []error{context.DeadlineExceeded, waltz.ErrDenied} {
		err := redacted(fmt.Errorf("customer ann: %w", cause))
		require.ErrorIs(t, err, cause)
		require.NotContains(t, err.Error(), "customer")
	}
}
