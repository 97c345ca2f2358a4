package adminrpc_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/metadata"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// operator returns what the test wants, and remembers its arguments.
type operator struct {
	status admin.Status
	change admin.Change
	plan   admin.Plan
	report admin.Report

	updated []admin.Updated
	err     error
	asked   []any
}

func (o *operator) Status(_ context.Context, p []txn.Partition) (admin.Status, error) {
	o.asked = append(o.asked, p)
	return o.status, o.err
}

func (o *operator) Survey(_ context.Context, p []txn.Partition) (admin.Status, error) {
	o.asked = append(o.asked, "survey", p)
	return o.status, o.err
}

func (o *operator) ForgetServer(_ context.Context, name string) error {
	o.asked = append(o.asked, "forget", name)
	return o.err
}

func (o *operator) PutStorage(_ context.Context, s metadata.Storage, update bool) error {
	o.asked = append(o.asked, s, update)
	return o.err
}

func (o *operator) DrainStorage(_ context.Context, name string, undo bool) (int, error) {
	o.asked = append(o.asked, name, undo)
	return 7, o.err
}

func (o *operator) RemoveStorage(_ context.Context, name string) error {
	o.asked = append(o.asked, name)
	return o.err
}

func (o *operator) Move(_ context.Context, p txn.Partition, to []string) (admin.Change, []string, error) {
	o.asked = append(o.asked, p, to)
	return o.change, []string{"careful"}, o.err
}

func (o *operator) Rebalance(_ context.Context, r admin.Rebalance) (admin.Plan, error) {
	o.asked = append(o.asked, r)
	return o.plan, o.err
}

func (o *operator) ForceRecover(_ context.Context, p txn.Partition, r admin.Recover) (admin.Report, error) {
	o.asked = append(o.asked, p, r)
	return o.report, o.err
}

func (o *operator) UpdateMetadata(_ context.Context, u admin.Update) ([]admin.Updated, error) {
	o.asked = append(o.asked, u)
	return o.updated, o.err
}

func (o *operator) Prefer(_ context.Context, p txn.Partition, server string) error {
	o.asked = append(o.asked, p, server)
	return o.err
}

func (o *operator) Checksum(_ context.Context, p txn.Partition, storage string, first, last txn.ID) (admin.Checksum, error) {
	o.asked = append(o.asked, p, storage, first, last)
	return admin.Checksum{Bytes: 9, Sum: "\xff\x00"}, o.err
}

func (o *operator) SetRetention(_ context.Context, r retention.Request) ([]string, error) {
	r.Review = nil
	o.asked = append(o.asked, r)
	return []string{"keep it"}, o.err
}

// serve returns a client that is connected to an operator.
func serve(t *testing.T, o admin.Operator) admin.Operator {
	l, s := memnet.Listen("admin"), grpc.NewServer()
	adminrpc.Register(s, o)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	conn, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.Dial(ctx) }))
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, conn.Close())
		s.Stop()
		require.NoError(t, <-done)
	})
	return adminrpc.NewClient(conn)
}

// All arguments and results arrive unchanged.
func TestNothingIsLostOnTheWay(t *testing.T) {
	replica := admin.Replica{
		Storage: "s1", Role: admin.RoleMember, Recorded: 3, Problem: "p", Command: "c", Known: true, Incarnation: 1<<64 - 1,
		Promised: 5, Installed: 4, Last: -1, LastStamp: 2, Committed: -1, Lag: 9, Unfit: true, Start: 11, Bytes: 12,
	}
	recovery := session.Recovery{At: 1, Session: 2, Kept: "s1", Last: 3, LastStamp: 4, Installed: 5, Opened: 6, Gone: []string{"s2"}}
	access := admin.Access{NoPolicy: true, CertificateExpires: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
	o := &operator{
		status: admin.Status{
			ServerAccess: admin.Access{NoPolicy: true}, MetadataProblem: "m", MetadataLost: true,
			Retention:  &admin.Retention{Bytes: 1, AgeSeconds: 2, Discard: true, Archive: "/a", Earlier: []string{"/b"}},
			Stopped:    []admin.ServerStatus{{Server: metadata.Server{Name: "b", Address: "b:1"}, Problem: "z"}},
			ClusterKey: "k", ClusterName: "n", Partitions: 2, Replicas: 3, Server: version.Own(),
			Servers:  []admin.ServerStatus{{Server: metadata.Server{Name: "a", Address: "a:1", Leaving: true}, Partitions: 2, Problem: "y", Unable: "u", Probation: "p", Access: access, Version: version.Version{Protocol: 7, Release: "v7"}}},
			Storages: []admin.StorageStatus{{Storage: metadata.Storage{Name: "s1", Address: "a:1", Group: "g", State: metadata.Draining}, Replicas: 4, Problem: "x", Access: access, Disk: admin.Disk{SizeBytes: 3, FreeBytes: 2, ReserveBytes: 1, Low: true, Full: true}, Stopped: true, Version: version.Version{Protocol: 8, Release: "v8"}}},
			States: []admin.PartitionState{{
				Partition: 1, Generation: 2, Session: 3, Opened: 4, Target: []string{"s1"}, Replicas: []admin.Replica{replica},
				Leader: &admin.Leader{Server: "a", Open: true, Session: 3, HighWaterMark: -1, Problem: "l", TrimWaitsFor: "w"}, Health: admin.Degraded, Owner: "a", Prefer: "b", Fallback: "c,a", Recoveries: []session.Recovery{recovery}, Old: "o", Start: 13,
			}, {Replicas: []admin.Replica{}}},
		},
		change:  admin.Change{Partition: 1, From: []string{"a"}, To: []string{"b"}, Next: []string{"a", "b"}, State: admin.Begun},
		plan:    admin.Plan{Changes: []admin.Change{{Partition: 1, State: admin.Waiting}}, UnderWay: 5},
		report:  admin.Report{Partition: 1, Done: true, Recovery: recovery, Replicas: []admin.Replica{replica}, Losses: []string{"all"}},
		updated: []admin.Updated{{Partition: 3, Done: true, Session: 9, Members: []string{"s1"}, Last: 7, Losses: []string{"some"}}},
	}
	c, ctx := serve(t, o), t.Context()
	status, err := c.Status(ctx, []txn.Partition{1, 2})
	require.NoError(t, err)
	require.Equal(t, o.status, status)
	other := &operator{status: o.status}
	status, err = serve(t, other).Survey(ctx, []txn.Partition{1})
	require.NoError(t, err)
	require.Equal(t, o.status, status)
	require.NoError(t, serve(t, other).ForgetServer(ctx, "b"))
	require.Equal(t, []any{"survey", []txn.Partition{1}, "forget", "b"}, other.asked)
	require.NoError(t, c.PutStorage(ctx, metadata.Storage{Name: "s", Address: "a", Group: "g"}, true))
	n, err := c.DrainStorage(ctx, "s", true)
	require.NoError(t, err)
	require.Equal(t, 7, n)
	require.NoError(t, c.RemoveStorage(ctx, "s"))
	change, warnings, err := c.Move(ctx, 1, []string{"b"})
	require.NoError(t, err)
	require.Equal(t, o.change, change)
	require.Equal(t, []string{"careful"}, warnings)
	plan, err := c.Rebalance(ctx, admin.Rebalance{DryRun: true, Replicas: 3, AtOnce: 2})
	require.NoError(t, err)
	require.Equal(t, o.plan, plan)
	report, err := c.ForceRecover(ctx, 1, admin.Recover{Accept: true, Keep: "s1", Lost: []string{"s2"}})
	require.NoError(t, err)
	require.Equal(t, o.report, report)
	updated, err := c.UpdateMetadata(ctx, admin.Update{Partitions: []txn.Partition{3}, Accept: true, Lost: []string{"s2"}})
	require.NoError(t, err)
	require.Equal(t, o.updated, updated)
	require.NoError(t, c.Prefer(ctx, 4, "a"))
	sum, err := c.Checksum(ctx, 5, "s1", 6, 7)
	require.NoError(t, err)
	require.Equal(t, admin.Checksum{Bytes: 9, Sum: "\xff\x00"}, sum)
	warnings, err = c.SetRetention(ctx, retention.Request{Limit: "7d", Archive: "/a", Earlier: "/b", DropEarlier: true, LossMax: 3})
	require.NoError(t, err)
	require.Equal(t, []string{"keep it"}, warnings)
	require.Equal(t, []any{
		[]txn.Partition{1, 2},
		metadata.Storage{Name: "s", Address: "a", Group: "g"},
		true, "s", true, "s", txn.Partition(1),
		[]string{"b"},
		admin.Rebalance{DryRun: true, Replicas: 3, AtOnce: 2},
		txn.Partition(1),
		admin.Recover{Accept: true, Keep: "s1", Lost: []string{"s2"}},
		admin.Update{Partitions: []txn.Partition{3}, Accept: true, Lost: []string{"s2"}},
		txn.Partition(4), "a", txn.Partition(5), "s1", txn.ID(6), txn.ID(7),
		retention.Request{Limit: "7d", Archive: "/a", Earlier: "/b", DropEarlier: true, LossMax: 3},
	}, o.asked)
}

// The client gets an operator's errors with the same text.
func TestErrorsKeepTheirKind(t *testing.T) {
	for _, kind := range []error{admin.ErrRefused, admin.ErrInvalid} {
		o := &operator{err: errors.Join(kind)}
		_, err := serve(t, o).Rebalance(t.Context(), admin.Rebalance{})
		require.ErrorIs(t, err, kind)
		require.Equal(t, o.err.Error(), err.Error())
	}
	_, err := serve(t, &operator{err: errors.New("disk on fire")}).Status(t.Context(), nil)
	require.EqualError(t, err, "disk on fire")
}

// If a command is refused because of losses, the client still gets their list.
func TestRefusedRecoveryTellsWhatItWouldDo(t *testing.T) {
	o := &operator{report: admin.Report{Partition: 1, Recovery: session.Recovery{Kept: "s1"}, Replicas: []admin.Replica{}}, err: admin.ErrRefused}
	report, err := serve(t, o).ForceRecover(t.Context(), 1, admin.Recover{})
	require.ErrorIs(t, err, admin.ErrRefused)
	require.Equal(t, "s1", report.Recovery.Kept)
}

// silent is metadata that never answers.
type silent struct{ metadata.Store }

func (silent) Get(ctx context.Context, _ string) ([]byte, metadata.Version, error) {
	<-ctx.Done()
	time.Sleep(time.Millisecond) // the answer's way back, in virtual time
	return nil, metadata.Absent, errors.New("no connection")
}

func TestCommandsHearThatTheMetadataIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, &admin.Cluster{Metadata: silent{}})
		limited := func() context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			t.Cleanup(cancel)
			return ctx
		}

		_, err := c.ForceRecover(limited(), 0, admin.Recover{})
		require.ErrorContains(t, err, "needs a majority of ZooKeeper")
		require.ErrorContains(t, c.ForgetServer(limited(), "a"), "no connection")
	})
}
