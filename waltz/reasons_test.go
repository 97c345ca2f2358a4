package waltz

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// refuseAfterCommit returns a client of a server that commits the first append, and answers its
// sendings with the given reasons before it tells the truth.
func refuseAfterCommit(t *testing.T, reasons ...clientpb.Reason) (*Client, *fake) {
	f := newFakeLog(1).start(t)
	f.set(func(f *fake) {
		f.onAppend = func(tx *clientpb.Transaction) *clientpb.Refused {
			if len(reasons) == 0 {
				return nil
			}
			f.log.sequence(tx)
			refused := &clientpb.Refused{Reason: reasons[0]}
			reasons = reasons[1:]
			return refused
		}
	})
	return dial(t, f.addr, Options{}), f
}

// A later server may have reasons that this client does not know. They don't prove that nothing was
// committed (I8).
func TestUnknownReasonIsNoRefusal(t *testing.T) {
	for _, reason := range []clientpb.Reason{clientpb.Reason(len(clientpb.Reason_name)), 99, -1} {
		c, f := refuseAfterCommit(t, reason)
		id, err := c.Append(testContext(t), 0, Transaction{})
		require.NoError(t, err, reason)
		require.Equal(t, ID(0), id)
		require.Equal(t, 1, f.log.len(0))
		require.True(t, f.seen()[1].Transactions[0].Resend)
	}
}

func TestUnknownReasonUntilTheEndIsUnknown(t *testing.T) {
	f := newFakeLog(1).start(t)
	f.set(func(f *fake) {
		f.onAppend = func(*clientpb.Transaction) *clientpb.Refused { return &clientpb.Refused{Reason: 99} }
	})
	ctx, cancel := context.WithCancel(testContext(t))
	c := dial(t, f.addr, Options{Hooks: Hooks{Refused: func(Partition, error) { cancel() }}})
	_, err := c.Append(ctx, 0, Transaction{})
	require.ErrorAs(t, err, new(*UnknownError))
	require.ErrorContains(t, err, "reason(99), which this client doesn't know")
}

// These refusals are about the server that gives them, and say nothing of an earlier sending.
func TestRefusalOfAResendHidesNoCommit(t *testing.T) {
	for _, reason := range []clientpb.Reason{
		clientpb.Reason_REASON_NO_PARTITION, clientpb.Reason_REASON_OTHER_CLUSTER, clientpb.Reason_REASON_CORRUPT,
		clientpb.Reason_REASON_OUT_OF_RANGE, clientpb.Reason_REASON_TRIMMED,
	} {
		c, _ := refuseAfterCommit(t, clientpb.Reason_REASON_UNAVAILABLE, reason)
		_, err := c.Append(testContext(t), 0, Transaction{})
		var unknown *UnknownError
		require.ErrorAs(t, err, &unknown, reason)
		id, err := c.Resolve(testContext(t), unknown)
		require.NoError(t, err)
		require.Equal(t, ID(0), id)
	}
}

// The monitor is pure, so it has its own copy of the contract's numbers.
func TestMonitorKnowsEveryReason(t *testing.T) {
	for name, r := range map[string]monitor.Reason{
		"LOCK_CONFLICT": monitor.LockConflict, "STALE": monitor.Stale, "TOO_LARGE": monitor.TooLarge, "TOO_MANY_LOCKS": monitor.TooManyLocks,
		"INVALID": monitor.Invalid, "NOT_OWNER": monitor.NotOwner, "UNAVAILABLE": monitor.Unavailable, "STORAGE_FULL": monitor.StorageFull,
		"SHUTTING_DOWN": monitor.ShuttingDown, "MARK_TOO_OLD": monitor.MarkTooOld, "NOT_OPEN": monitor.NotOpen, "TOO_EARLY": monitor.TooEarly,
		"TRIMMED": monitor.Trimmed, "SEALED": monitor.Sealed,
	} {
		require.EqualValues(t, clientpb.Reason_value["REASON_"+name], r, name)
	}
	require.Len(t, clientpb.Reason_name, int(monitor.Sealed)+1, "a new reason needs a new version of the protocol")
}

func TestClientTellsItsVersion(t *testing.T) {
	told := make(chan []string, 1)
	f := newFakeLog(1).start(t, grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		told <- metadata.ValueFromIncomingContext(s.Context(), "waltz-protocol-max")
		return handle(srv, s)
	}))
	_, err := dial(t, f.addr, Options{}).Append(testContext(t), 0, Transaction{})
	require.NoError(t, err)
	require.Equal(t, []string{fmt.Sprint(version.Protocol)}, <-told)
}
