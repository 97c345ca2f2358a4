package peers_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/applying/digests"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// failingLog has metadata that can be unreachable.
type failingLog struct {
	*waltz.Client
	err error
}

func (l *failingLog) Declarations(ctx context.Context) ([]byte, int64, error) {
	if l.err != nil {
		return nil, 0, l.err
	}
	return l.Client.Declarations(ctx)
}

// joinOnADump joins on a copy of site a's database, whose deploy metadata can't be written.
func joinOnADump(t *testing.T, log *failingLog, site string, number int) *peers.Member {
	m := peers.NewMember(peers.Options{
		Build:   &contract.Build{Service: "counting", ID: site, Terms: fence.Terms{Number: number}},
		Log:     log,
		Digests: digests.New(counting(t), 1, false),
		Sampler: &samples.Sampler{Release: samples.Release{Program: counting(t), Log: log.Client}},
		Note: func(_ context.Context, change func(*registry.Observed)) error {
			change(&registry.Observed{Database: contract.Identity{ID: "1", Site: "a"}})
			return nil
		},
		MayBeCopy: func(context.Context) bool { return false },
	})
	m.Identify(t.Context(), contract.Database{}, site)
	require.NoError(t, m.Join(t.Context(), peers.Seen{Raises: number > 0}))
	return m
}

func TestASiteThatCouldNotAnswerIsNotTakenForLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &failingLog{Client: waltztest.New(t, 1).Client()}
		production := joinOnADump(t, log, "a", 0)
		production.Begin(t.Context())
		next := joinOnADump(t, log, "b", 1)
		require.ErrorContains(t, next.AwaitDatabases(t.Context()), `site "a"`)

		log.err = waltz.ErrUnavailable
		time.Sleep(time.Minute)
		require.ErrorIs(t, next.AwaitDatabases(t.Context()), waltz.ErrUnavailable)
		log.err = nil
		require.ErrorContains(t, next.AwaitDatabases(t.Context()), `site "a"`)

		// An instance of release 0.6.0 drops the answer.
		time.Sleep(42 * time.Second)
		production.Begin(t.Context())
		_, err := contract.Update(t.Context(), log, func(c *contract.Catalog) error {
			c.Service("counting").Databases = nil
			return nil
		})
		require.NoError(t, err)
		require.ErrorContains(t, next.AwaitDatabases(t.Context()), `site "a"`)

		time.Sleep(time.Minute)
		require.NoError(t, next.AwaitDatabases(t.Context()))
	})
}
