package backup

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
)

// frozen fails to read the objects with a prefix, until one of them is replaced.
type frozen struct {
	*memory
	prefix string
	thawed atomic.Bool
}

func (s *frozen) refusal(name string) error {
	if strings.HasPrefix(name, s.prefix) && !s.thawed.Load() {
		return fs.ErrPermission
	}
	return nil
}

func (s *frozen) Get(ctx context.Context, name string) ([]byte, error) {
	if err := s.refusal(name); err != nil {
		return nil, err
	}
	return s.memory.Get(ctx, name)
}

func (s *frozen) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	return cmp.Or(s.refusal(name), s.memory.GetRange(ctx, name, offset, buf))
}

func (s *frozen) Replace(ctx context.Context, name string, data []byte) error {
	if name == s.prefix {
		s.thawed.Store(true)
	}
	return s.memory.Replace(ctx, name, data)
}

func TestAnUnreadableObjectEndsNoCheck(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		whole := packed(l)
		flipped := slices.Max(whole.names("/data/"))
		whole.flip(flipped)
		for _, name := range whole.names("") {
			s := &frozen{memory: whole.clone(), prefix: name}
			report, err := Verify(t.Context(), s, nil)
			require.NoError(t, err, name)
			require.NotEmpty(t, report.Damage, name)
			_, err = Run(t.Context(), l.client, s, Options{Check: true})
			require.NoError(t, err, name)
			report, err = Verify(t.Context(), s, nil)
			require.NoError(t, err, name)
			require.Empty(t, report.Damage, name)
		}
		for _, prefix := range []string{"", "checkpoints/"} {
			_, err := Verify(t.Context(), &frozen{memory: whole, prefix: prefix}, nil)
			require.ErrorIs(t, err, fs.ErrPermission, "that is not damage")
		}
	})
}

func TestRepairsDoNotWaitForTheCheck(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := packed(l)
		f := follow(t, l.client, s, Options{CheckBytesPerSecond: 1})
		time.Sleep(3 * time.Second)
		packs := s.names("/data/")
		s.flip(packs[0])
		report, err := Verify(t.Context(), s, nil)
		require.NoError(t, err)
		require.NoError(t, NoteDamage(t.Context(), s, true, report.Damage...))
		s.remove(packs[1])
		s.remove(slices.Max(s.names(objectsDir)))
		time.Sleep(15 * time.Second)
		require.EqualValues(t, 3, f.Status().Repaired)
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
		noted, err := archive.NotedDamage(t.Context(), s)
		require.NoError(t, err)
		require.Empty(t, noted)

		require.NoError(t, f.stop())
		l.backUp(s, Options{Check: true})
		outline, err := ReadOutline(t.Context(), s)
		require.NoError(t, err)
		require.Equal(t, 12*time.Second, outline.Heartbeat.Period, "that of the backup that has stopped")
	})
}
