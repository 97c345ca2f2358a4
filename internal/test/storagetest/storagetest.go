// Package storagetest is the conformance suite of storage nodes. It sends seeded messages, also wrong
// and repeated ones, and compares each answer with that of a replica that keeps its records in a slice.
package storagetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/server"
)

// Partitions is the number of partitions that Run uses.
const Partitions = 3

// Storage is a storage node that can trim.
type Storage interface {
	server.Storage
	Trim(ctx context.Context, m session.Trim) error
	Suffix(ctx context.Context, p txn.Partition, bytes int64) (txn.ID, error)
	Sum(ctx context.Context, p txn.Partition, first, last txn.ID) ([16]byte, error)
	Close() error
}

// Run checks a storage node that is empty at first. Each round starts it, and closes it again.
func Run(t *testing.T, seed uint64, rounds int, start func() Storage) {
	var models []*model
	for p := range txn.Partition(Partitions) {
		models = append(models, &model{ReplicaState: session.NewReplicaState(p, session.Identity{}), rand: rand.New(rand.NewPCG(seed, uint64(p)))})
	}
	for round := 0; round < rounds && !t.Failed(); round++ {
		s := start()
		t.Run(fmt.Sprintf("seed=%d,round=%d", seed, round), func(t *testing.T) {
			_, err := s.Read(t.Context(), Partitions, 0, 0, 1)
			require.ErrorIs(t, err, session.ErrNoReplica)
			require.ErrorIs(t, s.Confirm(t.Context(), session.Ask(Partitions)), session.ErrNoReplica)
			for _, m := range models {
				t.Run(fmt.Sprint("partition=", m.Partition), func(t *testing.T) {
					t.Parallel()
					m.run(t, s)
				})
			}
		})
		require.NoError(t, s.Close())
	}
}

// model is the expected state of one replica.
type model struct {
	*session.ReplicaState
	records []record.Frame // by ID, one in each; nil if a Trim has skipped it
	now     txn.Timestamp

	rand *rand.Rand
	t    *testing.T
	s    Storage
}

func (m *model) run(t *testing.T, s Storage) {
	m.t = t
	m.s = s
	m.Self.Start = 0
	m.open(session.Open{Partition: m.Partition, Session: max(m.Promised, 10)})
	recovering := []func(){m.truncate, m.truncate, m.copy, m.copy, m.copy, m.install, m.install, m.append, m.trim, m.reopen}
	installed := []func(){m.append, m.append, m.append, m.append, m.trim, m.reopen, m.reopen, m.install, m.copy, m.truncate}
	for range 40 {
		if m.Installed == m.Promised {
			pick(m, installed...)()
		} else {
			pick(m, recovering...)()
		}
		m.read()
		pick(m, m.confirm, m.at, m.suffix, m.sum)()
	}
}

func pick[T any](m *model, values ...T) T { return values[m.rand.IntN(len(values))] }

// about usually returns its value, and sometimes a neighbor.
func about[T ~int64 | ~uint64](m *model, value T) T {
	if m.rand.IntN(16) > 0 {
		return value
	}
	return pick(m, value-1, value+1)
}

func (m *model) between(low, high txn.ID) txn.ID {
	return low + txn.ID(m.rand.Int64N(int64(high-low+1)))
}

func (m *model) identity() session.Identity {
	return session.Identity{Incarnation: m.Self.Incarnation, Start: about(m, m.Self.Start)}
}

// accepted requires the expected answer, and reports whether it is a success.
func (m *model) accepted(want, got error) bool {
	m.t.Helper()
	if refusal, ok := errors.AsType[*session.RefusedError](got); ok {
		got = refusal
	}
	if want == nil {
		require.NoError(m.t, got)
	}
	require.Equal(m.t, want, got)
	return want == nil
}
