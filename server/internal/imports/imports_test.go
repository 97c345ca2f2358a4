package imports

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata/local"
)

// idleSession has opened a log whose transactions all have one stamp.
type idleSession struct {
	Session
	stamp txn.SessionID
	high  txn.ID
	ended error
}

func (s idleSession) ID() txn.SessionID             { return s.stamp + 1 }
func (s idleSession) High() txn.ID                  { return s.high }
func (s idleSession) StampAt(txn.ID) txn.SessionID  { return s.stamp }
func (s idleSession) Confirm(context.Context) error { return s.ended }

func TestAnIndexOfLostTransactionsIsReplaced(t *testing.T) {
	for _, recovered := range []idleSession{{stamp: 5, high: 7}, {stamp: 3, high: 20}} {
		store := local.NewMemory()
		_, err := Merge(t.Context(), store, 0, idleSession{stamp: 5, high: 9}, &importindex.Index{Next: 10, Stamp: 5})
		require.NoError(t, err)
		shorter := &importindex.Index{Next: 4, Stamp: recovered.stamp}

		outdated := recovered
		outdated.ended = errors.New("another session has taken over")
		_, err = Merge(t.Context(), store, 0, outdated, shorter)
		require.ErrorIs(t, err, outdated.ended)

		x, err := Merge(t.Context(), store, 0, recovered, shorter)
		require.NoError(t, err)
		require.Equal(t, shorter, x)
	}
}
