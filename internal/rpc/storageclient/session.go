package storageclient

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// checkRelease refuses a storage that is too old. It asks until one has passed.
func (c *Client) checkRelease(ctx context.Context) error {
	if c.recent.Load() {
		return nil
	}
	s, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	if err := peer.Check(s.Version.Release); err != nil {
		return storagewire.Fail(storagewire.OtherProtocol, "%s: %v", c.o.which(), err)
	}
	c.recent.Store(true)
	return nil
}

// Open makes the promise of a session durable and returns the replica's state.
func (c *Client) Open(ctx context.Context, m session.Open) (session.Promise, error) {
	if err := c.checkRelease(ctx); err != nil {
		return session.Promise{}, err
	}
	r, err := c.api.Open(c.calling(ctx), &storagepb.OpenRequest{
		Partition: int32(m.Partition), Session: int64(m.Session), After: int64(m.After), Create: c.o.CreateReplicas, Storages: c.o.directory.addresses(),
	})
	if err != nil {
		return session.Promise{}, c.problem(err)
	}
	return session.Promise{
		Replica:  session.Identity{Incarnation: session.Incarnation(r.GetIncarnation()), Start: session.Start(r.GetStart())},
		Promised: txn.SessionID(r.GetPromised()), Installed: txn.SessionID(r.GetInstalled()),
		Last: txn.ID(r.GetLast()), Committed: txn.ID(r.GetCommitted()), Map: storagewire.MapOf(r.GetMap()),
		Start: txn.ID(r.GetLocalStart()),
	}, nil
}

// Truncate drops records that are not in the chosen log. When it returns, this is
// durable.
func (c *Client) Truncate(ctx context.Context, m session.Truncate) error {
	_, err := c.api.Truncate(c.calling(ctx), &storagepb.TruncateRequest{
		Partition: int32(m.Partition), Session: int64(m.Session), Incarnation: uint64(m.Replica.Incarnation), Start: uint64(m.Replica.Start), Last: int64(m.Last),
	})
	return c.problem(err)
}

// Copy adds records of the chosen log. When it returns, they are durable.
func (c *Client) Copy(ctx context.Context, m session.Copy) error {
	message := storagewire.Copy(m)
	return c.problem(c.bulk.Invoke(c.calling(ctx), storagepb.Storage_Copy_FullMethodName, &message, &storagepb.CopyResponse{}))
}

// Install makes the replica a part of the session. When it returns, this is durable.
func (c *Client) Install(ctx context.Context, m session.Install) error {
	return c.InstallAmong(ctx, m, nil)
}

// Read returns whole records: at least the first, at most up to last, and as many as the
// storage has at hand and fit into bytesMax. The frame belongs to the caller. It is not
// verified.
func (c *Client) Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	return c.read(ctx, &storagepb.ReadRequest{Partition: int32(p), First: int64(first), Last: int64(last), BytesMax: int64(bytesMax)})
}

// ReadWithoutData is like Read, but the records come without their data. bytesMax limits
// what is sent. The storage also limits what it reads from its disk, so it may return fewer
// records than would fit.
func (c *Client) ReadWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	return c.read(ctx, &storagepb.ReadRequest{Partition: int32(p), First: int64(first), Last: int64(last), BytesMax: int64(bytesMax), WithoutData: true})
}

func (c *Client) read(ctx context.Context, r *storagepb.ReadRequest) (record.Frame, error) {
	var frame storagewire.Frame
	err := c.bulk.Invoke(c.calling(ctx), storagepb.Storage_Read_FullMethodName, r, &frame)
	return frame.Records, c.problem(err)
}

// At returns the ID of the first record with timestamp t or later. If there is none, it
// returns the last ID + 1.
func (c *Client) At(ctx context.Context, p txn.Partition, t txn.Timestamp) (txn.ID, error) {
	r, err := storagepb.NewStorageClient(c.bulk).At(c.calling(ctx), &storagepb.AtRequest{Partition: int32(p), TimeUs: int64(t)})
	if err != nil {
		return txn.None, c.problem(err)
	}
	return txn.ID(r.GetTransactionId()), nil
}
