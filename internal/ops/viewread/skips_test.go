package viewread_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// The kinds of the sink sales. It has a rule only for the first one.
const sold, ignored, unknown = 76, 77, 78

// watchedLog notes where its searches begin, and can disturb them.
type watchedLog struct {
	applier.Log
	first   waltz.ID // a search finds the earlier transactions discarded
	stallAt waltz.ID // a search from there waits until the sink stops, unless this is 0

	mu       sync.Mutex
	searches []waltz.ID
}

func (l *watchedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	if !o.HeadersOnly {
		return l.Log.Subscribe(ctx, o)
	}
	if o.From < l.first {
		return nil, waltz.ErrTrimmed
	}

	l.mu.Lock()
	l.searches = append(l.searches, o.From)
	l.mu.Unlock()
	if l.stallAt != 0 && o.From == l.stallAt {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return l.Log.Subscribe(ctx, o)
}

func (l *watchedLog) Bounds(context.Context, waltz.Partition) (waltz.Bounds, error) {
	return waltz.Bounds{First: l.first}, nil
}

func (*watchedLog) Retention(context.Context) (waltz.Retention, error) { return waltz.Retention{}, nil }

func (l *watchedLog) searched() []waltz.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.searches)
}

// sales is a sink and its log, which has one partition.
type sales struct {
	*fixture
	served *waltztest.Log
	client *waltz.Client
}

func newSales(t *testing.T, db string) *sales {
	log := waltztest.New(t, 1)
	return &sales{&fixture{T: t, db: db}, log, log.Client()}
}

func (s *sales) file(ignore string) *sinks.Sink {
	const form = "sink: sales\nsource: { kinds: { 76: { Item: text } }, ignore: [%s] }\nviews: [{ table: totals, kind: 76, key: { item: d.Item }, count: n }]"
	return s.parse(fmt.Sprintf(form, ignore))
}

func (s *sales) watched() *watchedLog { return &watchedLog{Log: applier.FromClient(s.client)} }

// append appends a transaction with a lock for each kind, and returns the last ID.
func (s *sales) append(kinds ...waltz.Header) (last waltz.ID) {
	for _, h := range kinds {
		last = s.served.Append(0, waltz.Transaction{Header: h, Data: []byte(`{"Item":"tea"}`), Locks: []waltz.Lock{waltz.LockName("item").ID(1).Append()}})
	}
	return last
}

// start runs the sink, and returns when it has a transaction. Its search stores its progress after every two.
func (s *sales) start(log applier.Log, until waltz.ID) (_ sinks.View, stop func()) {
	o := applier.Options{Logger: slog.New(slog.DiscardHandler)}
	o.Internal.SearchStep = 2
	view, err := s.file("77").OpenLog(s.Context(), log, o)
	require.NoError(s, err)
	stop = parallel.Start(s.Context(), func(ctx context.Context) {
		defer view.Close()
		_ = view.Run(ctx)
	})
	s.Cleanup(stop)
	require.NoError(s, view.WaitFor(s.Context(), 0, until))
	return view, stop
}

// passUnrecorded moves the mark over transactions without a rule, as an earlier release of Waltz does.
func (s *sales) passUnrecorded(kinds ...waltz.Header) {
	s.exec(fmt.Sprint("UPDATE waltz_high_water_marks SET high_water_mark = ", s.append(kinds...)))
}

// decider returns a function that reads for a decision, with a file that ignores some kinds.
func (s *sales) decider(ignore string) func() error {
	r := openReader(s.T, viewread.OfSink(s.file(ignore)), viewread.Options{Log: applier.FromClient(s.client)})
	return func() error {
		_, err := r.Read(s.Context(), viewread.Query{View: "totals", Decision: true})
		return err
	}
}

// afterSearch returns the first result that is no ErrBehind.
func (s *sales) afterSearch(decide func() error) (err error) {
	require.Eventually(s, func() bool {
		err = decide()
		return !errors.Is(err, viewread.ErrBehind)
	}, time.Minute, 10*time.Millisecond)
	return err
}

func TestBatchesRecordSkippedKindsWithoutASearch(t *testing.T) {
	onEach(t, func(t *testing.T, _, db string) {
		s := newSales(t, db)
		log := s.watched()
		view, stop := s.start(log, s.append(sold, ignored))
		decide := s.decider("77")
		require.NoError(t, decide())

		require.NoError(t, view.WaitFor(t.Context(), 0, s.append(ignored, sold)))
		require.NoError(t, decide())
		require.ErrorContains(t, s.decider("")(), "transaction 0:1 ", "the sink's own file ignores that kind")

		require.NoError(t, view.WaitFor(t.Context(), 0, s.append(unknown, unknown)))
		require.ErrorContains(t, decide(), "transaction 0:4 ")
		require.Empty(t, log.searched())

		stop()
		require.NoError(t, s.file("").DropAll(t.Context()))
		require.NoError(t, sqldb.With(db, func(pool *sql.DB) error {
			require.ErrorIs(t, pool.QueryRowContext(t.Context(), "SELECT 1 FROM waltz_view_kinds").Scan(new(int)), sql.ErrNoRows)
			return nil
		}))
	})
}

// editedFile is a sink whose file has other contents by now.
type editedFile struct {
	*sinks.Sink
	saved *sinks.Sink
}

func (f editedFile) SavedDeclarations() *viewstate.Declarations { return nil }
func (f editedFile) SavedCoverage() *viewstate.Coverage         { return f.saved.Coverage() }

func TestAReaderNoticesThatAKindIsNoLongerIgnored(t *testing.T) {
	s := newSales(t, "sqlite://"+t.TempDir()+"/sales.db")
	s.start(s.watched(), s.append(sold, ignored))
	r := openReader(t, viewread.OfSink(editedFile{s.file("77"), s.file("")}), viewread.Options{Log: applier.FromClient(s.client)})

	_, err := r.Read(t.Context(), viewread.Query{View: "totals", Decision: true})

	require.ErrorIs(t, err, viewread.ErrUnfit)
}

func TestSinksThatShareAFeedRecordSkippedKinds(t *testing.T) {
	t.Parallel()
	s := newSales(t, sqliteFile(t))
	shared := sinks.Share(s.client, s.file("77"))
	t.Cleanup(func() { require.NoError(t, shared.Close()) })
	view, _ := s.start(shared, s.append(sold))

	require.NoError(t, view.WaitFor(t.Context(), 0, s.append(unknown)))

	require.ErrorContains(t, s.decider("77")(), "transaction 0:1 ")
}

func TestASinkSearchesWhatAnEarlierReleaseHasPassed(t *testing.T) {
	onEach(t, func(t *testing.T, _, db string) {
		s := newSales(t, db)
		_, stop := s.start(s.watched(), s.append(sold))
		stop()
		s.passUnrecorded(ignored, ignored)
		decide := s.decider("77")
		require.ErrorIs(t, decide(), viewread.ErrBehind)

		stalling := s.watched()
		stalling.stallAt = 2
		view, stop := s.start(stalling, 2)
		require.Eventually(t, func() bool { return slices.Contains(stalling.searched(), 2) }, time.Minute, 10*time.Millisecond)
		require.NoError(t, view.WaitFor(t.Context(), 0, s.append(sold)), "the search holds up no batch")
		require.ErrorIs(t, decide(), viewread.ErrBehind)
		stop()

		log := s.watched()
		view, stop = s.start(log, 3)
		require.NoError(t, s.afterSearch(decide))
		require.NoError(t, view.WaitFor(t.Context(), 0, s.append(ignored)))
		require.NoError(t, decide())
		require.Equal(t, []waltz.ID{2}, log.searched(), "the search continues, and ends")
		stop()

		s.passUnrecorded(unknown)
		require.ErrorIs(t, decide(), viewread.ErrBehind, "after a rollback")
		s.start(log, s.append(sold))
		require.ErrorContains(t, s.afterSearch(decide), "transaction 0:5 ")
	})
}

func TestACheckpointKeepsAKindThatTheLogHasDiscarded(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		s := newSales(t, db)
		_, stop := s.start(s.watched(), s.append(sold))
		stop()
		s.passUnrecorded(unknown, ignored)
		table := viewstate.CheckpointsTable("sales")
		const checkpoint = `{"log_id":%q,"version":1,"skipped":[{"kind":"held","header":78,"partition":0,"id":1,"time":"2026-01-01T00:00:00Z"}]}`
		s.exec("DELETE FROM waltz_view_kinds", "CREATE TABLE "+table+" (state text)",
			"INSERT INTO "+table+" VALUES ('"+fmt.Sprintf(checkpoint, s.client.LogID())+"')")
		decide := s.decider("77")
		require.ErrorContains(t, decide(), `"held", and transaction 0:1 `)

		trimmed := s.watched()
		trimmed.first = 2
		s.start(trimmed, 2)
		require.NoError(t, s.afterSearch(s.decider("77, 78")))

		s.exec("DROP TABLE " + table)
		require.ErrorContains(t, decide(), `"held", and transaction 0:1 `)
	})
}

// An earlier release of Waltz leaves the record behind when it drops a version, and may build that number again.
func TestTheRecordOfADroppedVersionDoesNotCount(t *testing.T) {
	t.Parallel()
	s := newSales(t, sqliteFile(t))
	_, stop := s.start(s.watched(), s.append(sold, ignored))
	stop()

	s.exec("UPDATE waltz_sinks SET created_at = created_at + 1")

	decide := s.decider("77")
	require.ErrorIs(t, decide(), viewread.ErrBehind)
	log := s.watched()
	s.start(log, 1)
	require.NoError(t, s.afterSearch(decide))
	require.Equal(t, []waltz.ID{0}, log.searched())
}

func TestAPrefixInASinksIgnoreCoversDeclaredKinds(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		s := newSales(t, db)
		opened := waltz.NewKind[int]("support.opened")
		s.start(s.watched(), s.append(opened.Header, sold))
		decide := s.decider("support.*")
		require.ErrorContains(t, decide(), "transaction 0:0 ", "its name is not declared")

		require.NoError(t, s.client.DeclareKinds(t.Context(), opened.Name))

		require.NoError(t, decide())
		require.ErrorContains(t, s.decider("billing.*")(), `"support.opened", and transaction 0:0 `)
	})
}
