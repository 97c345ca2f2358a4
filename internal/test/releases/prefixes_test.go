package releases

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

var (
	ticketOpened = waltz.NewKind[entry]("support.opened")
	ticketClosed = waltz.NewKind[entry]("support.closed")
)

func (s *site) declare(kinds ...waltz.Kind[entry]) {
	for _, k := range kinds {
		require.NoError(s.t, s.client.DeclareKinds(s.t.Context(), k.Name))
	}
}

func TestAPrefixCoversEachNewKindOfATeam(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]applier.Options{
		"by default":       {},
		"with StopUnknown": {UnknownHeaders: applier.StopUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, newSQLite(t))
			o.Ignore = []string{"support.*"}
			in := s.start(o, on(paid))

			for _, kind := range []waltz.Kind[entry]{ticketOpened, ticketClosed} {
				s.declare(kind)
				s.put(kind, 1, account)
				in.reaches(s.put(paid, 2, account))
			}

			require.Equal(t, []int{2, 2}, s.amounts())
			require.Empty(t, in.output.String())
			require.NoError(t, s.verify(o))
		})
	}
}

func TestAPrefixHidesNoOtherKind(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	supporter := waltz.NewKind[entry]("supporter.paid")
	s.declare(ticketOpened, ticketClosed, supporter)
	old := s.start(options("support.*"), on(paid), on(ticketOpened)).reaches(s.put(ticketOpened, 1, account))
	s.start(options("support.*"), on(paid), on(ticketOpened), on(ticketClosed)).stop()

	handledByNewer := s.put(ticketClosed, 2, account)
	require.Contains(t, old.waitsBefore(handledByNewer), "only another release handles")
	old.stop()

	newer := s.start(options("support.*"), on(paid), on(ticketOpened), on(ticketClosed))
	require.Contains(t, newer.waitsBefore(s.put(supporter, 3, account)), `"supporter.*"`)
	require.Equal(t, []int{1, 2}, s.amounts())
}

func TestAMisspelledPrefixIsLogged(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))

	in, err := s.open(options("support*", "support.", "support.**", " support.*", "*", ".*", "billing.*", "support.opened"), on(paid))

	require.NoError(t, err)
	require.Equal(t, 6, strings.Count(in.output.String(), `write a prefix as in \"support.*\"`), in.output)
	require.Equal(t, 6, strings.Count(in.output.String(), "\n"))
}

func TestANameIsDeclaredInALogInPostgreSQL(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := &site{t: t, log: newDatabase(t, "postgresql")}
	s.succeeds(`waltz log append --log "$LOG" --kind paid {}`)

	s.succeeds(`waltz log kinds --log "$LOG" --declare support.opened`)

	require.Contains(t, s.succeeds(`waltz log kinds --log "$LOG"`), "support.opened")
}

func TestAViewWaitsUntilTheNameOfAKindIsDeclared(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newServedSite(t, newSQLite(t))
	in := s.start(options("support.*"), on(paid))
	unnamed := s.put(ticketOpened, 1, account)

	s.status().Turns(runbook.DeadLetters, "no prefix in Ignore can match it.*waltz log kinds --declare NAME")
	s.succeeds(`waltz log kinds --log "$LOG" --declare support.opened`)

	in.reaches(unnamed)
	s.status().TurnsGreen()
}

func TestAnInstanceWithoutAFeedUnderstandsAPrefix(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.declare(ticketOpened, refunded)
	idle, err := s.open(options("support.*"), on(paid))
	require.NoError(t, err)
	v := idle.view.(*sqlite.View)

	require.True(t, v.Understands(s.fetch(s.put(ticketOpened, 1, account))))
	require.False(t, v.Understands(s.fetch(s.put(refunded, 1, account))))
}

// meteredLog counts the data that its feeds deliver.
type meteredLog struct {
	applier.Log
	client *waltz.Client
	bytes  atomic.Int64
	feeds  atomic.Int64
}

func (l *meteredLog) Kinds(ctx context.Context) (map[waltz.Header]string, error) {
	return l.client.Kinds(ctx)
}

func (l *meteredLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	l.feeds.Add(1)
	feed, err := l.Log.Subscribe(ctx, o)
	return meteredFeed{feed, l}, err
}

type meteredFeed struct {
	driver.Feed
	log *meteredLog
}

func (f meteredFeed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	b, err := f.Feed.Next(ctx, most)
	for _, c := range b.Transactions {
		f.log.bytes.Add(int64(len(c.Data)))
	}
	return b, err
}

func TestAViewJudgesOtherKindsWithoutTheirData(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.declare(ticketOpened)
	large := strings.Repeat("x", 100_000)
	s.putJSON(ticketOpened, large, account)
	s.putJSON(refunded, large, account)
	s.put(paid, 1)
	s.append(waltz.Transaction{Header: 7, Key: "a key", Data: []byte(large)})
	s.put(paid, 2)
	locked := s.append(waltz.Transaction{Header: 8, Data: []byte(large), Locks: []waltz.Lock{account}})

	log := &meteredLog{Log: applier.FromClient(s.client), client: s.client}
	o := options("support.*", "refunded")
	o.Name = "books"
	o.Internal.LettersEvery = 10 * time.Millisecond
	v, err := sqlite.OpenLog(t.Context(), log, s.db, o, on(paid).sqlite)
	require.NoError(t, err)
	in := (&instance{view: v, t: t, output: &output{}}).run()
	defer in.stop()

	in.waitsBefore(locked)
	require.Equal(t, []int{1, 2}, s.amounts())
	require.Less(t, log.bytes.Load(), int64(len(large)))
}
