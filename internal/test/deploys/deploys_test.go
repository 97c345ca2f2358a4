package deploys

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var (
	servers  dbtest.Servers
	programs testrun.Programs
)

func TestMain(m *testing.M) {
	if text := os.Getenv(sourceVariable); text != "" {
		runClub(text)
	}
	code := servers.Run(m)
	programs.Remove()
	os.Exit(code)
}

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	seedCount = flag.Uint64("seeds", 0, "how many seeds to play (default: by the size of the run)")
)

// event is something that happens to a service. It begins and ends with one instance of the current
// release on each host. It fails the test unless it has really happened.
type event struct {
	name string
	play func(*world)
}

// events are played once or twice in each run. The release has room for two columns and two gifts.
var events = []event{
	{"added column", (*world).addColumn},
	{"correction in a new version", (*world).correctInNewVersion},
	{"correction within a version", (*world).correctWithinVersion},
	{"rollback to a version", (*world).rollBackToVersion},
	{"rollback within a version", (*world).rollBackWithinVersion},
	{"crash", (*world).crash},
	{"undecodable data", (*world).writeUndecodable},
	{"misnamed field", (*world).writeMisnamed},
	{"discarded unknown kind", (*world).discardUnknownKind},
	{"retried unknown kind", (*world).learnUnknownKind},
	{"backup", (*world).backUp},
	{"restore", (*world).restore},
}

// One clock is wrong at a time.
var (
	hostClockEvents = []event{{"host's clock ahead", (*world).setHostAhead}, {"host's clock behind", (*world).setHostBehind}}
	logClockEvents  = []event{{"log's clock ahead", (*world).setLogAhead}, {"log's clock behind", (*world).setLogBehind}}
)

func TestEventsUnderLoad(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	count := cmp.Or(*seedCount, testrun.Size[uint64](1, 1, 30))
	systems := dbtest.Systems()
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var decks [][]event
			for range systems {
				decks = append(decks, draw(seed))
			}
			if testrun.Short() {
				decks = share(seed)
			}
			for i, deck := range decks {
				system := systems[i%len(systems)]
				t.Run(system, func(t *testing.T) {
					t.Parallel()
					play(t, system, seed, deck)
				})
			}
		})
	}
}

func shuffled(seed uint64, lists ...[]event) []event {
	deck := slices.Concat(lists...)
	rand.New(rand.NewPCG(seed, 2)).Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	return deck
}

// draw returns the events of a long run. With every third seed, each of them occurs twice.
func draw(seed uint64) []event {
	return shuffled(seed, slices.Repeat(slices.Concat(events, hostClockEvents, logClockEvents), 1+int(seed%3/2)))
}

// share divides all events among three short runs. Most go to the first, since SQLite costs least.
func share(seed uint64) [][]event {
	all := shuffled(seed, events)
	return [][]event{all[2:], shuffled(seed, all[:1], hostClockEvents), shuffled(seed, all[1:2], logClockEvents)}
}

func play(t *testing.T, system string, seed uint64, deck []event) {
	w := newWorld(t, system, seed)
	defer func() {
		w.callers.stop()
		if t.Failed() {
			t.Logf("-seed %d fails on %s, after this:\n%s", seed, system, &w.output)
		}
	}()
	w.start(w.current, 0)
	w.start(w.current, 1)
	w.callers.start()
	w.serve()
	began := time.Now()
	for _, e := range deck {
		fmt.Fprintf(&w.output, "=== %s, after %v, at %v\n", e.name, time.Since(began).Round(time.Millisecond), w.log.ends())
		e.play(w)
		require.Len(t, w.instances(), 2)
		require.False(t, t.Failed())
	}
	w.finish()
}

// finish lets the reactions settle, and compares the tables and a rebuild with the log.
func (w *world) finish() {
	fmt.Fprintln(&w.output, "=== the end, at", w.log.ends())
	w.callers.stop()
	w.discardAll(w.anyInstance())
	w.await("the reactions have settled", func() error { return w.judge().settled() })
	w.sellAtAgency("sold", wrongType, true) // this one is never discarded in the serving tables

	w.hold = true
	rebuild := w.nextVersion(w.current)
	serving := w.instances()
	rebuilding := w.startVersion(rebuild, 0)
	for _, i := range append(serving, rebuilding) {
		w.catchUp(i)
		w.stop(i)
	}

	j := w.judge()
	j.history(w.callers.receipts())
	var bad []position
	for _, s := range w.agency.sales {
		if s.bad {
			bad = append(bad, s.position)
		}
	}
	require.ElementsMatch(w.t, bad, j.tables(w.current), "the dead letters")
	require.ElementsMatch(w.t, bad, j.tables(rebuild), "the dead letters of the rebuild")
	w.t.Logf("%d requests, %d instances, the log ends at %v", len(w.callers.receipts()), w.started, w.log.ends())
}
