package peers_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/applying/digests"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type added struct{ N int64 }

func counting(t *testing.T) *model.Program {
	table := modeltest.Table("counters")
	kind := modeltest.Kind("added", func(w *model.Writes, a added) { modeltest.Add(w, table, "a", model.NeedsAny, a.N) }, table)
	program, err := model.NewProgram([]model.Declaration{kind})
	require.NoError(t, err)
	return program
}

// The predecessor leaves the catalog in Begin, which may come before the successor's first samples.
func TestABuildSamplesTheChainsOfItsStoppedPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		program := counting(t)
		log := waltztest.New(t, 1).Client()
		_, err := log.Append(t.Context(), 0, waltz.Transaction{Header: program.Kinds[0].Header, Data: []byte(`{"N":1}`)})
		require.NoError(t, err)

		begin := func(build string) *peers.Member {
			m := peers.NewMember(peers.Options{
				Build:   &contract.Build{Service: "counting", ID: build},
				Log:     log,
				Digests: digests.New(program, 1, false),
				Sampler: &samples.Sampler{Release: samples.Release{Program: program, Log: log}},
				Fenced:  func() bool { return false },
			})
			require.NoError(t, m.Join(t.Context(), peers.Seen{}))
			m.Begin(t.Context())
			return m
		}

		old := begin("old")
		old.Offer("0:0")
		old.Leave(t.Context())
		begin("new").Leave(t.Context())

		catalog, err := contract.Load(t.Context(), log)
		require.NoError(t, err)
		require.Nil(t, catalog.Listed(old.Build))
		require.Equal(t, []string{"0:0"}, catalog.Chains())
	})
}

// slowAnswer is a log whose answer to a write takes a second. It calls stored in between.
type slowAnswer struct {
	*waltz.Client
	stored func()
	err    error // of the last write
}

func (l *slowAnswer) ReplaceDeclarations(ctx context.Context, document []byte, version int64) (bool, error) {
	replaced, err := l.Client.ReplaceDeclarations(ctx, document, version)
	if err != nil || l.stored == nil {
		return replaced, err
	}

	l.stored()
	l.err = retry.Sleep(ctx, time.Second)
	return replaced, l.err
}

// Without the answer, the instance would publish its digests again, and so spoil the rest of their window.
func TestAStoppingInstanceAwaitsTheAnswerToItsPublication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		program := counting(t)
		log := &slowAnswer{Client: waltztest.New(t, 1).Client()}
		m := peers.NewMember(peers.Options{
			Build:   &contract.Build{Service: "counting", ID: "build"},
			Log:     log,
			Digests: digests.New(program, 1, false),
			Sampler: &samples.Sampler{Release: samples.Release{Program: program, Log: log.Client}},
			Fenced:  func() bool { return false },
		})
		require.NoError(t, m.Join(t.Context(), peers.Seen{}))
		_, err := log.Append(t.Context(), 0, waltz.Transaction{Header: program.Kinds[0].Header, Data: []byte(`{"N":1}`)})
		require.NoError(t, err)
		m.Offer("0:0")
		ctx, stop := context.WithCancel(t.Context())
		log.stored = stop

		m.Run(ctx)

		require.NoError(t, log.err)
	})
}
