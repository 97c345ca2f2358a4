package sinks

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

// halfDown is a log whose partition 0 does not answer.
type halfDown struct{ applier.Log }

func (l halfDown) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	if p == 0 {
		return waltz.None, errors.New("partition 0 is down")
	}
	return l.Log.HighWaterMark(ctx, p)
}

func TestANewVersionNeedsOnlyItsSet(t *testing.T) {
	s := counter(t, "sqlite://"+filepath.Join(t.TempDir(), "test.db"), "latest", 1, "")
	v, err := s.OpenLog(t.Context(), halfDown{memlog.New("log", 2)}, applier.Options{Partitions: []waltz.Partition{1}})
	require.NoError(t, err)
	require.IsType(t, new(sqlite.View), v, "programs assert this type")
	require.NoError(t, v.Close())
}
