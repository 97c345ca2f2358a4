package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

// retained is a cluster with one partition and a retention, in virtual time.
type retained struct {
	*cluster.Cluster
	t      *testing.T
	ctx    context.Context
	client *waltz.Client
	store  *faultyStore // as servers see the archive
	writer archive.LocalWriter
	packs  *archive.Archive
	all    []record.Frame // each committed record
}

const (
	retainedShare = 64 << 10
	retainedData  = 1 << 10 // so about 60 transactions are the share
)

func withRetention(t *testing.T, r metadata.Retention, test func(*testing.T, *retained)) {
	t.Parallel()
	folder := objectstore.Folder(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		w := &retained{t: t, store: &faultyStore{Store: folder}, packs: archive.New(folder, "cluster")}
		o := cluster.Options{Storage: cluster.Small, Server: func(o *server.Options) {
			o.OpenArchive = func(string) (server.ArchiveStore, error) {
				return archive.LocalStore{Store: w.store, Writer: &w.writer}, nil
			}
			o.ReaderBytesMax = 12 << 20
		}}
		if os.Getenv("WALTZ_TEST_LOG") != "" {
			o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		w.ctx = ctx
		w.writer.Decide("")
		w.Cluster = cluster.New(t, o)
		if r.Limited() {
			w.set(r)
		}
		w.StartServer()
		w.client = w.Dial()
		test(t, w)
	})
}

// faultyStore is a store that fails or hangs when a test says so.
type faultyStore struct {
	objectstore.Store
	away, hangs, flips atomic.Bool
	calls              atomic.Int64
	onRange            atomic.Pointer[func()]
}

func (s *faultyStore) pass(ctx context.Context) error {
	s.calls.Add(1)
	if s.hangs.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	if s.away.Load() {
		return errors.New("connection refused")
	}
	return nil
}

func (s *faultyStore) List(ctx context.Context, dir, after string, limit int) ([]string, error) {
	if err := s.pass(ctx); err != nil {
		return nil, err
	}
	return s.Store.List(ctx, dir, after, limit)
}

func (s *faultyStore) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	if err := s.pass(ctx); err != nil {
		return err
	}
	if f := s.onRange.Swap(nil); f != nil {
		(*f)()
	}
	err := s.Store.GetRange(ctx, name, offset, buf)
	if s.flips.Load() && len(buf) > retainedData {
		buf[100]++
	}
	return err
}

func (w *retained) set(r metadata.Retention) {
	_, version, err := metadata.LoadRetention(w.ctx, w.Meta)
	require.NoError(w.t, err)
	_, err = metadata.SaveRetention(w.ctx, w.Meta, r, version)
	require.NoError(w.t, err)
}

func numbered(id int) waltz.Transaction {
	return waltz.Transaction{Header: waltz.Header(id % 2), Data: fmt.Appendf(nil, "%*d", retainedData, id)}
}

// add appends transactions, ten in a millisecond. The first one has a Request.
func (w *retained) add(n int) {
	first := len(w.all)
	for id := first; id < first+n; id += 10 {
		var pending []*waltz.Pending
		for i := id; i < min(id+10, first+n); i++ {
			tx := numbered(i)
			if i == 0 {
				tx.Request = "first"
			}
			p, err := w.client.Start(0, tx)
			require.NoError(w.t, err)
			pending = append(pending, p)
		}
		for _, p := range pending {
			_, err := p.Wait(w.ctx)
			require.NoError(w.t, err)
		}
		time.Sleep(time.Millisecond)
	}
	require.NoError(w.t, w.client.CopyRecords(w.ctx, 0, waltz.ID(first-1), 0, waltz.ID(first+n-1), func(f record.Frame, _ record.Span) error {
		for ; len(f) > 0; f = f[f.TrustedLen():] {
			w.all = append(w.all, append(record.Frame(nil), f[:f.TrustedLen()]...))
		}
		return nil
	}))
}

// pack archives the transactions first to last, as a backup does. Each change may alter a record.
func (w *retained) pack(to *archive.Archive, first, last int, changes ...func(*record.Record)) {
	var b archive.Builder
	for _, f := range w.all[first : last+1] {
		for _, change := range changes {
			r, _, err := record.Decode(f)
			require.NoError(w.t, err)
			change(&r)
			f = record.Append(nil, &r, nil)
		}
		require.NoError(w.t, b.Add(f))
	}
	_, err := to.Add(w.ctx, &b)
	require.NoError(w.t, err)
}

// settled waits longer than any pause after a passing failure, and returns the bounds.
func (w *retained) settled() waltz.Bounds {
	time.Sleep(10 * time.Second)
	b, err := w.client.Bounds(w.ctx, 0)
	require.NoError(w.t, err)
	require.Equal(w.t, b.LocalStart, w.M(0).Start)
	return b
}

func (w *retained) waitsFor() string { return w.Front().Stats().Partitions[0].Trim.WaitsFor }

// failOver replaces the server with one that remembers nothing.
func (w *retained) failOver() {
	old := w.Front()
	w.StartServer()
	old.Kill()
	require.NoError(w.t, w.Front().Ready(w.ctx))
}

// read checks the transactions from first to the end, and returns the error that stops it.
func (w *retained) read(ctx context.Context, first int) error {
	next := first
	for tx, err := range w.client.Read(ctx, 0, waltz.ID(first), 1<<40) {
		if err != nil {
			return err
		}
		require.Equal(w.t, numbered(next).Data, tx.Data)
		next++
	}
	require.Equal(w.t, len(w.all), next)
	return nil
}

// follow returns the number of transactions with data that a feed gives up to the end.
func (w *retained) follow(o waltz.SubscribeOptions) (withData int, _ error) {
	feed, err := w.client.Subscribe(w.ctx, o)
	require.NoError(w.t, err)
	defer feed.Close()
	for mark := o.From - 1; int(mark) < len(w.all)-1; {
		batch, err := feed.Next(w.ctx, 0)
		if err != nil {
			return withData, err
		}
		for _, tx := range batch.Transactions {
			if !tx.Skipped {
				withData++
			}
		}
		mark = batch.HighWaterMark
	}
	return withData, nil
}

func (w *retained) timeOf(id int) time.Time {
	r, _, err := record.Decode(w.all[id])
	require.NoError(w.t, err)
	return r.Time.Time()
}

func (w *retained) resendFirst() (waltz.ID, error) {
	tx := numbered(0)
	tx.Request = "first"
	ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
	defer cancel()
	return w.client.Append(ctx, 0, tx)
}

var archived = metadata.Retention{Bytes: retainedShare, Archive: "archive"}

func TestClientsDoNotNoticeAnArchive(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(150)
		w.failOver() // so that a pack has two stamps
		w.add(150)
		w.pack(w.packs, 0, 99)
		w.pack(w.packs, 100, 199)
		w.pack(w.packs, 200, 299)
		settled := w.settled()
		require.Equal(t, waltz.Bounds{First: 0, LocalStart: 200, HighWaterMark: 299, Stamp: settled.Stamp}, settled)
		require.Empty(t, w.waitsFor())
		calls := w.store.calls.Load()
		reads := w.Front().Metadata.Reads()
		w.settled()
		require.LessOrEqual(t, w.store.calls.Load(), calls+5, "an idle partition costs only two probes and a sweep")
		require.LessOrEqual(t, w.Front().Metadata.Reads(), reads+4)

		w.store.away.Store(true)
		w.failOver() // it opens without the archive
		w.store.away.Store(false)
		require.NoError(t, w.read(w.ctx, 0))
		got, err := w.client.Fetch(w.ctx, 0, []waltz.ID{3, 199, 200})
		require.NoError(t, err)
		require.Equal(t, numbered(199).Data, got[1].Data)
		for want, o := range map[int]waltz.SubscribeOptions{
			300: {},
			150: {Headers: []waltz.Header{1}},
			0:   {HeadersOnly: true},
			296: {From: 4, Stamp: got[0].Stamp},
		} {
			n, err := w.follow(o)
			require.NoError(t, err)
			require.Equal(t, want, n)
		}
		_, err = w.follow(waltz.SubscribeOptions{From: 4, Stamp: got[1].Stamp})
		require.ErrorIs(t, err, waltz.ErrDiverged)
		for _, want := range []int{0, 10, 190, 200, 210} {
			id, err := w.client.At(w.ctx, 0, w.timeOf(want))
			require.NoError(t, err)
			require.EqualValues(t, want, id)
		}
		id, err := w.resendFirst()
		require.NoError(t, err)
		require.Zero(t, id, "I4")
		_, err = w.client.Append(w.ctx, 0, waltz.Transaction{Key: "k", Unseen: 199})
		require.Equal(t, &waltz.StaleError{Floor: 199}, err, "the lock table begins at the local start")
		stats := w.Front().Stats()
		require.Zero(t, stats.CacheBytes)
		require.Positive(t, stats.Retention.ColdBytes)
	})
}

func TestTrimsOnlyWhatItHasReadBack(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		stays := func(start waltz.ID, reason string) {
			t.Helper()
			require.Equal(t, start, w.settled().LocalStart)
			require.Equal(t, reason, w.waitsFor())
			require.Positive(t, w.Front().Stats().Partitions[0].Trim.ExcessBytes)
		}
		w.add(400)
		stays(0, "archive_behind")
		w.pack(w.packs, 100, 199)
		stays(0, "archive_behind") // there is a gap
		w.store.away.Store(true)
		w.pack(w.packs, 0, 99)
		w.add(10)
		stays(0, "archive_unreachable")
		w.store.flips.Store(true)
		w.store.away.Store(false)
		stays(0, "archive_damaged")
		w.store.flips.Store(false)
		w.pack(w.packs, 200, 299, func(r *record.Record) { r.Header = 7 })
		time.Sleep(time.Minute)
		stays(200, "archive_differs")
		stats := w.Front().Stats().Retention
		require.Positive(t, stats.ArchiveUnreachable)
		require.Positive(t, stats.ArchiveDamaged)
	})
}

func TestOnlyTheArchivesWriterTrims(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.writer.Decide("another writer")
		w.add(200)
		w.pack(w.packs, 0, 99)
		require.Zero(t, w.settled().LocalStart)
		w.writer.Decide("")
		require.EqualValues(t, 100, w.settled().LocalStart)
	})
}

func TestDamageOnAllReplicasDoesNotStopTrimming(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(600)
		require.Zero(t, w.settled().LocalStart)
		for _, s := range w.Storages {
			require.True(t, s.Damage(0))
		}
		require.ErrorIs(t, w.read(w.ctx, 0), waltz.ErrCorrupt)
		w.pack(w.packs, 0, 399)
		require.EqualValues(t, 400, w.settled().LocalStart)
		require.NoError(t, w.read(w.ctx, 0))
	})
}

func TestArchiveThatChangesDuringTheReadBack(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(200)
		w.store.onRange.Store(new(func() { w.set(metadata.Retention{}) }))
		w.pack(w.packs, 0, 99)
		require.Zero(t, w.settled().LocalStart)
		require.Nil(t, w.store.onRange.Load())
	})
}

// After a restore, the local start lies in a pack of the ancestor, and so may the cut.
func TestTrimsOverAnEarlierArchive(t *testing.T) {
	withRetention(t, metadata.Retention{}, func(t *testing.T, w *retained) {
		w.add(300)
		w.pack(archive.New(w.store, "ancestor"), 0, 149)
		r := archived
		r.Earlier = []metadata.EarlierArchive{{Address: "old", ClusterKey: "ancestor", Cuts: []waltz.ID{49}}}
		w.set(r)
		require.EqualValues(t, 50, w.settled().LocalStart)
		w.pack(w.packs, 20, 199)
		require.EqualValues(t, 200, w.settled().LocalStart)
		w.failOver()
		require.NoError(t, w.read(w.ctx, 0))
		told, err := w.client.Retention(w.ctx)
		require.NoError(t, err)
		require.Equal(t, waltz.Retention{
			Bytes: retainedShare, Archive: "archive", Earlier: []waltz.EarlierArchive{{Address: "old", LogID: "ancestor", Cuts: []waltz.ID{49}}},
		}, told)
	})
}

func TestColdReadsOfAFailingArchive(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(200)
		w.pack(w.packs, 0, 99)
		require.EqualValues(t, 100, w.settled().LocalStart)
		w.failOver()

		w.store.flips.Store(true)
		require.ErrorIs(t, w.read(w.ctx, 0), waltz.ErrCorrupt)
		w.store.flips.Store(false)
		w.store.away.Store(true)
		short, cancel := context.WithTimeout(w.ctx, 5*time.Second)
		defer cancel()
		require.ErrorIs(t, w.read(short, 0), waltz.ErrUnavailable)
		_, err := w.resendFirst()
		require.ErrorAs(t, err, new(*waltz.UnknownError), "I8")

		// More readers wait for the archive than the whole budget has room for.
		w.store.hangs.Store(true)
		var readers sync.WaitGroup
		for range 20 {
			readers.Go(func() {
				if n, err := w.follow(waltz.SubscribeOptions{}); err != nil || n < 200 {
					t.Errorf("got %d transactions: %v", n, err)
				}
			})
		}
		time.Sleep(time.Second)
		began := time.Now()
		_, err = w.client.Append(w.ctx, 0, waltz.Transaction{})
		require.NoError(t, err)
		_, err = w.follow(waltz.SubscribeOptions{From: 100})
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)
		w.store.hangs.Store(false)
		w.store.away.Store(false)
		readers.Wait()
	})
}

func TestColdReadOfAnotherHistory(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(200)
		w.pack(w.packs, 0, 99)
		require.EqualValues(t, 100, w.settled().LocalStart)
		w.pack(archive.New(w.store, "other"), 0, 99, func(r *record.Record) { r.Stamp += 5 })
		names, err := w.store.List(w.ctx, "packs/cluster/", "", 10)
		require.NoError(t, err)
		for _, name := range names {
			require.NoError(t, w.store.Delete(w.ctx, name))
		}
		w.set(metadata.Retention{Earlier: []metadata.EarlierArchive{{Address: "old", ClusterKey: "other", Cuts: []waltz.ID{99}}}})
		w.failOver()
		err = w.read(w.ctx, 0)
		require.ErrorIs(t, err, waltz.ErrCorrupt)
		require.ErrorContains(t, err, "another history")
	})
}

func TestLogThatDiscards(t *testing.T) {
	withRetention(t, metadata.Retention{Bytes: retainedShare, Discard: true}, func(t *testing.T, w *retained) {
		w.add(300)
		b := w.settled()
		first := int(b.First)
		require.Equal(t, b.LocalStart, b.First)
		require.InDelta(t, 240, first, 40)
		gone := func(err error) {
			t.Helper()
			require.ErrorIs(t, err, waltz.ErrTrimmed)
			require.ErrorContains(t, err, fmt.Sprintf("begins with transaction %d", first))
		}
		for range 2 { // with the records in the cache, and without
			gone(w.read(w.ctx, first-1))
			require.NoError(t, w.read(w.ctx, first))
			_, err := w.follow(waltz.SubscribeOptions{From: b.First - 1})
			gone(err)
			stamp := w.all[first-1].TrustedStamp()
			_, err = w.follow(waltz.SubscribeOptions{From: b.First, Stamp: stamp})
			require.NoError(t, err)
			_, err = w.follow(waltz.SubscribeOptions{From: b.First, Stamp: stamp + 9})
			require.ErrorIs(t, err, waltz.ErrDiverged)
			_, err = w.client.At(w.ctx, 0, w.timeOf(0))
			gone(err)
			w.failOver()
		}
		_, err := w.resendFirst()
		require.ErrorAs(t, err, new(*waltz.UnknownError), "I4, I8")
		gone(err)

		// A client that tells no version gets the same reason.
		conn, err := grpc.NewClient("passthrough:///front", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(w.Front().Clients.Dial))
		require.NoError(t, err)
		defer conn.Close()
		plain := clientpb.NewWaltzClient(conn)
		feed, err := plain.Subscribe(w.ctx, &clientpb.SubscribeRequest{HighWaterMark: -1})
		require.NoError(t, err)
		_, feedErr := feed.Recv()
		read, err := plain.Read(w.ctx, &clientpb.ReadRequest{})
		require.NoError(t, err)
		_, readErr := read.Recv()
		_, atErr := plain.At(w.ctx, &clientpb.AtRequest{})
		for _, err := range []error{feedErr, readErr, atErr} {
			reason, _ := wire.ReasonOf(wire.FromStatus(err))
			require.Equal(t, wire.Trimmed, reason)
		}
		appends, err := plain.Append(w.ctx)
		require.NoError(t, err)
		require.NoError(t, appends.Send(&clientpb.AppendRequest{Transactions: []*clientpb.Transaction{
			{RequestIdLo: 1, Resend: true, ClientHighWaterMark: -1, SentHighWaterMark: -1},
		}}))
		answer, err := appends.Recv()
		require.NoError(t, err)
		require.Equal(t, clientpb.Reason_REASON_TRIMMED, answer.GetRefused()[0].GetReason())
	})
}

func TestAgeOfAnIdlePartition(t *testing.T) {
	for name, r := range map[string]metadata.Retention{"discard": {Discard: true}, "archive": {Archive: "archive"}} {
		r.Age = 32 * time.Second
		t.Run(name, func(t *testing.T) {
			withRetention(t, r, func(t *testing.T, w *retained) {
				w.add(20)
				require.Zero(t, w.settled().LocalStart)
				w.add(20)
				w.pack(w.packs, 0, 19)
				w.pack(w.packs, 20, 39)
				require.Zero(t, w.settled().LocalStart)
				time.Sleep(7 * time.Second)
				want := map[string]waltz.ID{"discard": 19, "archive": 20}[name]
				require.Equal(t, want, w.settled().LocalStart)
				id, err := w.client.At(w.ctx, 0, time.Now().Add(-r.Age))
				require.NoError(t, err, "a time within the age has an answer")
				require.EqualValues(t, 20, id)
				require.EqualValues(t, 39, w.settled().LocalStart, "the last transaction stays")
			})
		})
	}
}

func TestReadAheadStopsAtTheLocalStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		w := &retained{t: t, ctx: ctx, Cluster: cluster.New(t, cluster.Options{Storage: cluster.Small})}
		w.set(metadata.Retention{Bytes: retainedShare, Discard: true})
		team := w.Team("a")
		w.client = team.Dial("a")
		w.add(200)
		start := w.settled().LocalStart
		require.Positive(t, start)
		var output strings.Builder
		next := team.Start("b", func(_ *cluster.Server, o *server.Options) { o.Logger = slog.New(slog.NewTextHandler(&output, nil)) })
		time.Sleep(time.Second)
		team.Server("a").Stop(w.ctx)
		w.client = team.Dial("b")
		require.Equal(t, start, w.settled().LocalStart)
		next.Stop(w.ctx)
		require.NotContains(t, output.String(), "can't be read ahead")
		require.Contains(t, output.String(), fmt.Sprintf("lock_floor=%d ", start-1))
	})
}

func TestTrimmingRaisesTheFormatAndDoesNotWaitForAFailedNode(t *testing.T) {
	withRetention(t, metadata.Retention{}, func(t *testing.T, w *retained) {
		w.add(200)
		raised, err := metadata.FormatRaised(w.ctx, w.Meta)
		require.NoError(t, err)
		require.False(t, raised)

		w.Storages[2].Stop()
		w.set(archived)
		w.pack(w.packs, 0, 99)

		require.EqualValues(t, 100, w.settled().LocalStart)
		raised, err = metadata.FormatRaised(w.ctx, w.Meta)
		require.NoError(t, err)
		require.True(t, raised)
	})
}

// The metadata is set back while the server runs.
func TestOlderRetentionIsNotFollowed(t *testing.T) {
	withRetention(t, metadata.Retention{Bytes: 100 * retainedShare, Discard: true, Revision: 2}, func(t *testing.T, w *retained) {
		w.add(200)
		w.set(metadata.Retention{Bytes: retainedShare, Discard: true, Revision: 1})
		require.Zero(t, w.settled().LocalStart)
	})
}
