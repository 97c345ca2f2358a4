package admin

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// trimming is replicas that refuse what is below the start of their status.
type trimming struct{ *replicas }

func (r trimming) Checksum(ctx context.Context, p txn.Partition, storage string, first, last txn.ID) (Checksum, error) {
	if first < r.status.States[0].Start {
		return Checksum{}, session.ErrTrimmed
	}
	return r.replicas.Checksum(ctx, p, storage, first, last)
}

func TestVerifyFollowsTheStart(t *testing.T) {
	whole := strings.Repeat("abc", 1000)
	r := trimming{newReplicas(map[string]string{"s1": whole, "s2": whole, "s3": whole[:2999] + "x"})}
	r.status.States[0].Start = 500
	v, err := Verify(t.Context(), r, nil, "", func(txn.Partition, txn.ID, txn.ID) { r.status.States[0].Start = 2000 })
	require.NoError(t, err)
	require.Len(t, v.Findings, 1)
	require.Contains(t, v.Findings[0].String(), "storage s3: transaction 2999 has other bytes")
	require.EqualValues(t, 2000, v.Partitions[0].Start)
	require.EqualValues(t, 2000, v.Partitions[0].Transactions, "500 to 1499, and 2000 to 2999")
}
