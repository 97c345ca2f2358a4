package connlimit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

var (
	log     = Share{Control: true, Log: true}
	service = Share{Work: WorkDefault}
)

func limitOf(serverMax int, shares ...Share) *Limit {
	l := new(Limit)
	l.SetServerMax(serverMax)
	for _, s := range shares {
		l.Join(s)
	}
	return l
}

func TestTheLimitFollowsThePartsAndTheServer(t *testing.T) {
	for name, c := range map[string]struct {
		limit *Limit
		want  int
	}{
		"a service":                  {limitOf(97, log, service), 10},
		"with a reader of its log":   {limitOf(97, log, service, Share{Log: true}), 10},
		"two services":               {limitOf(97, log, service, service), 18},
		"a small server":             {limitOf(20, log, service), 4},
		"a tiny one":                 {limitOf(5, log, service), 4},
		"pool_max_conns on it":       {limitOf(20, log, Share{Work: 6, Fixed: true}), 8},
		"the lowest parameter":       {limitOf(97, log, Share{Total: 9}, Share{Total: 5, Work: 24}), 5},
		"a parameter on a small one": {limitOf(20, log, Share{Total: 12}), 12},
	} {
		require.Equal(t, c.want, c.limit.Max(Control), name)
	}
}

func TestEachClassLeavesRoomForMoreUrgentOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limitOf(25, log, service)
		require.NoError(t, l.Acquire(t.Context(), Query))

		for _, c := range []Class{Query, Work, Log, Control} {
			require.NoError(t, l.Acquire(t.Context(), c))
			require.ErrorIs(t, l.Acquire(t.Context(), c), ErrFull, "a wait for oneself ends")
		}

		require.False(t, l.Contended())
	})
}

func TestAtTheLowestLimitOneSlowQueryHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limitOf(20, log, service)
		began := time.Now()

		for _, c := range []Class{Query, Query, Log, Control} {
			require.NoError(t, l.Acquire(t.Context(), c))
		}

		require.Equal(t, secondQueryAfter, time.Since(began))
	})
}

func TestBusyWorkStarvesNoQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limitOf(20, log, service)
		var users errgroup.Group
		for _, c := range []Class{Work, Work, Query, Work} {
			users.Go(func() error { return l.Acquire(t.Context(), c) })
			synctest.Wait()
		}

		l.Release(Work)

		require.Equal(t, [classes]int{Work: 1, Query: 1}, l.used)
		l.Release(Work)
		require.NoError(t, users.Wait())
	})
}

func TestRefusedLoginsBackOffAndAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLogins("db")
		l.Succeeded()

		attempts := 0
		for range 600 {
			if l.Begin("old") == nil {
				attempts++
				require.ErrorIs(t, l.Refused(errors.New("wrong password"), nil), ErrRefused)
			}
			<-time.After(100 * time.Millisecond)
		}

		require.InDelta(t, 12, attempts, 1)
		require.Len(t, Refusals.Failures(), 1)
		require.NoError(t, l.Begin("new"))
		l.Succeeded()
		require.Empty(t, Refusals.Failures())
	})
}

func TestPasswordFilesAsPeopleSaveThem(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{
		"se cret": "se cret", "secret\n\n": "secret", "\uFEFFsecret\r\n": "secret", "\xff\xfes\x00\r\x00\n\x00": "s",
		"": "", "secret\nmore": "", "secret\rmore": "", "secret\xe9": "", "s\x00e\x00": "", strings.Repeat("secret", passwordBytesMax): "",
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))

		got, err := ReadPassword(file)

		require.Equal(t, want, got)
		require.Equal(t, want == "", err != nil)
		require.NotContains(t, fmt.Sprint(err), "secret")
	}
}
