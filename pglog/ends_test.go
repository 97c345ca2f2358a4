package pglog

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz"
)

// reader is a process that owns no partition, follows partition 0, and counts its questions to the owners.
type reader struct {
	*waltz.Client
	asked atomic.Int64
}

func dialReader(t *testing.T, address string) *reader {
	r := new(reader)
	count := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
		if method == clientpb.Waltz_HighWaterMark_FullMethodName {
			r.asked.Add(1)
		}
		return call(ctx, method, request, reply, conn, o...)
	}

	var err error
	r.Client, err = waltz.Dial(patient(t), address, waltz.Options{
		Schemes: []waltz.Scheme{NewScheme(Options{Spare: true})}, GRPC: []grpc.DialOption{grpc.WithChainUnaryInterceptor(count)},
	})
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })

	_, err = r.Subscribe(t.Context(), waltz.SubscribeOptions{})
	require.NoError(t, err)
	return r
}

// awaitDatabase returns when the reader has got some ends from the database alone. Each answer must have them.
func (r *reader) awaitDatabase(t *testing.T, want ...waltz.ID) {
	t.Helper()
	partitions := []waltz.Partition{0, 1, 2}[:len(want)]
	for ctx, asksOwner := patient(t), true; asksOwner; {
		before := r.asked.Load()
		ends, err := r.Ends(ctx, partitions...)
		require.NoError(t, err)
		for i, end := range ends {
			require.Equal(t, want[i], end.ID)
		}
		asksOwner = r.asked.Load() > before
	}
}

// requireEndOrNone fails the test if the reader soon tells another end of partition 0.
func (r *reader) requireEndOrNone(t *testing.T, want waltz.ID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if ends, err := r.Ends(ctx, 0); err == nil {
		require.Equal(t, want, ends[0].ID)
	}
}

func TestTheDatabaseTellsTheEndsOfAllPartitions(t *testing.T) {
	t.Parallel()
	database := servers.PostgreSQL(t)
	for name, through := range map[string]*dbtest.Server{"direct": database, "pooler": dbtest.PgBouncer(t, database, "transaction")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := strings.Replace(database.NewDatabase(t), database.Addr(), through.Addr(), 1) + "&partitions=3"
			owner := dial(t, address, Options{})
			r := dialReader(t, address)

			// The reader has no feed of partition 2.
			for id := range waltz.ID(3) {
				owner.appendAs(t, 0, id)
				owner.appendAs(t, 2, id)
				r.awaitDatabase(t, id, waltz.None, id)
			}
		})
	}
}

func TestAnEndIsCommittedAlthoughAWaitForTheStandbyWasCanceled(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	database := pair.CreateDatabase(t)
	owner := dial(t, pair.URL(database), Options{})
	r := dialReader(t, pair.URL(database))
	owner.appendAs(t, 0, 0)
	r.awaitDatabase(t, 0)

	pair.HangCommits(t)
	_, err := owner.Start(0, waltz.Transaction{Data: []byte("x")})
	require.NoError(t, err)
	pair.AwaitHangingCommit(t, database)
	execute(t, pair.URL(database), `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep';
		DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM `+owner.log.db.SQL("{schema}")+`.frames WHERE last_id = 1) LOOP PERFORM pg_sleep(0.001); END LOOP; END $$`)

	r.requireEndOrNone(t, 0)
	require.NoError(t, pair.Primary().Kill()) // otherwise the processes wait for their last commits
}

// asksOwner reports whether the reader needs more than its database to find the end of partition 0.
func (r *reader) asksOwner(t *testing.T) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()

	before := r.asked.Load()
	_, err := r.Ends(ctx, 0)
	return err != nil || r.asked.Load() > before
}

// stretchLeases lets the owner's leases last as under the worst overload, until its next renewal. It also keeps the
// reader from taking over the partition, after which the old primary would have a log of its own.
func stretchLeases(t *testing.T, owner process, address string) {
	execute(t, address, owner.log.db.SQL("UPDATE {schema}.leases SET expires = now() + '20 s' WHERE expires > now()"))
}

// Behind a pooler, the owner's connections stay open, so only its commits can show that the server has changed.
func TestAReaderOnADeposedPrimaryGetsNoOldEnd(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	database := pair.CreateDatabase(t)
	deposed := pair.Primary().URL(database)
	pair.UsePgBouncer(t, "transaction")
	owner := dial(t, pair.URL(database), Options{})
	r := dialReader(t, deposed)
	owner.appendAs(t, 0, 0)
	pair.CatchUp(t)
	pair.Promote(t)
	r.awaitDatabase(t, 0)

	pair.MoveAddress(t)
	stretchLeases(t, owner, deposed)
	owner.appendAs(t, 0, 1)

	require.True(t, r.asksOwner(t))
}

func TestAProcessThatStartsAfterAPromotionOutwaitsTheFormerOwner(t *testing.T) {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	database := pair.CreateDatabase(t)
	deposed := pair.Primary().URL(database)
	var cut atomic.Bool
	proxy, stop := dbtest.Intercept(t, deposed, func([]byte) bool { return !cut.Load() })
	t.Cleanup(stop)
	owner := dial(t, proxy, Options{})
	r := dialReader(t, deposed)
	owner.appendAs(t, 0, 0)
	pair.CatchUp(t)
	pair.Promote(t)
	r.awaitDatabase(t, 0)

	cut.Store(true)
	defer cut.Store(false) // otherwise the former owner is slow to close
	stretchLeases(t, owner, deposed)
	dial(t, pair.Primary().URL(database), Options{}).appendAs(t, 0, 1)

	require.True(t, r.asksOwner(t))
}

// A process of release 0.7.0 would acknowledge commits on a promoted standby at once.
func TestTheOwnerIsAskedWhileAnOlderReleaseRuns(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	owner := dial(t, address, Options{})
	r := dialReader(t, address)
	owner.appendAs(t, 0, 0)
	r.awaitDatabase(t, 0)

	execute(t, address, owner.log.db.SQL("SELECT {schema}.metadata_announce('older', '', -1, 1, 7, '1 min')"))
	require.True(t, r.asksOwner(t))

	execute(t, address, owner.log.db.SQL("SELECT {schema}.metadata_poll(7, '0', 0, 0)"))
	r.awaitDatabase(t, 0)
}

// A client without a feed may not know that a partition has moved. Its former owner could stay on a deposed primary.
func TestOnlyTheAssignedOwnerVouchesForTheDatabase(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	owner := dial(t, address, Options{})
	other := dial(t, address, Options{Spare: true})
	answers := func(server process) bool {
		ends, err := extension{log: other.log}.StoredEnds(t.Context(), map[waltz.Partition]string{0: server.log.network.Self().Address})
		return err == nil && len(ends) == 1
	}

	require.Eventually(t, func() bool { return answers(owner) }, time.Minute, time.Millisecond)
	require.False(t, answers(other))
}

// The owner is still present, and has not noticed the loss yet.
func TestAShorterLogIsComparedByItsOwner(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	owner := dial(t, address, Options{})
	r := dialReader(t, address)
	owner.appendAs(t, 0, 0)
	owner.appendAs(t, 0, 1)
	r.awaitDatabase(t, 1)

	execute(t, address, owner.log.db.SQL("DELETE FROM {schema}.frames WHERE last_id = 1"))
	ends, err := r.Ends(patient(t), 0)

	require.NoError(t, err)
	require.EqualValues(t, 0, ends[0].ID)
	losses, _ := r.Losses()
	require.Len(t, losses, 1)
}
