package reactor

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// Providers keep the keys, so these must never change.
func TestStoredIdentities(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	in := newInstance(t, log, nil, nil)
	id, err := log.Append(t.Context(), 0, waltz.Transaction{Key: "invoice 17"})
	require.NoError(t, err)
	root, err := log.Fetch(t.Context(), 0, []waltz.ID{id})
	require.NoError(t, err)
	lane := reaction.Lane{Service: "shop", Reaction: "due"}
	sum := func(cause waltz.Committed) string {
		a := &Attempt{Task: reaction.Task{Lane: lane}, Cause: cause, l: in.partitions[0].lanes[0], stable: &reaction.Stable{Log: "log"}}
		id, err := a.Identity(t.Context())
		require.NoError(t, err)
		return hex.EncodeToString(id.Sum[:8])
	}
	assert.Equal(t, "506b4fa855be2a22", sum(root[0]))
	assert.Equal(t, "e194116bb64b79e2", sum(waltz.Committed{Key: reaction.Task{Lane: lane, ID: id, Stamp: root[0].Stamp}.DoneKey()}))
	assert.Equal(t, "e0f15204d5ad17da", sum(waltz.Committed{ID: 5, Stamp: 6}))
}

// An earlier release has answered a retry, and has copied what it sees of the last claim.
func TestClaimOfAnEarlierReleaseIsCompleted(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	running := newInstance(t, log, nil, func(o *Options) { o.Lease = shortLease }).start()
	first, err := log.Fetch(t.Context(), 0, []waltz.ID{0})
	require.NoError(t, err)
	var seen struct {
		Step, Service, Reaction string
		Claim                   reaction.Claim
	}
	require.NoError(t, json.Unmarshal(first[0].Data, &seen))
	require.Greater(t, seen.Claim.Settled, waltz.ID(1<<60), "it has no tasks")
	require.Greater(t, seen.Claim.Start, waltz.ID(1<<60), "nor after a restore")
	seen.Claim.Number++
	seen.Claim.Owner = ""
	data, err := json.Marshal(seen)
	require.NoError(t, err)
	key := running.partitions[0].lanes[0].ClaimKey(seen.Claim.Number)
	_, err = log.Append(t.Context(), 0, waltz.Transaction{Header: reaction.Header, Key: key, Data: data})
	require.NoError(t, err)

	started := newInstance(t, log, func(_ context.Context, a *Attempt) error {
		assert.True(t, a.HasIdentity(a.ID))
		return nil
	}, func(o *Options) { o.Lease = shortLease })
	started.SetPaused(true)
	started.start()
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 1)
	running.kill()
	started.SetPaused(false)
	cause(t, log)
	awaitRecords(t, log, reaction.Done, 2)
	claims := records(t, log, reaction.Claimed)
	require.NotNil(t, claims[len(claims)-1].Claim.Stable)
}
