package memory_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// transfer is a transaction of the test. It moves an amount between accounts, and gives an item to
// somebody.
type transfer struct {
	From, To, Amount, Item int
	Owner                  string
}

// state has everything after a transaction.
type state struct {
	balances map[int]int
	owners   map[int]string
}

// history is a log whose states are all known. It is also the view in SQL, which is at a random place.
type history struct {
	log    []waltz.Committed
	states []state // the first one is that before transaction 0
	code   string  // of all letters
	fed    atomic.Int64
	behind int           // the tables lack up to this many transactions
	turn   chan struct{} // if not nil, the feed waits for it before each batch
	back   atomic.Int64  // the next snapshot lacks this many more transactions
	lost   atomic.Int64  // the tables have lost this many, until the second call of WaitFor
	waits  atomic.Int64
	has    atomic.Int64 // the tables have at least so many transactions, because somebody has waited for them
	listed atomic.Int64 // number of letters that were read
	looks  atomic.Int64 // number of calls of Status

	mu      sync.Mutex
	letters []waltz.ID
	epoch   int64
	skipped int64
	lagging []applier.PartitionStatus // if not nil, Status does not know any more than this
	reading func()                    // if not nil, is called while balances are read
}

// open returns the dead letters.
func (h *history) open() []waltz.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.letters
}

func (h *history) setOpen(all ...waltz.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(h.letters, all[:min(len(all), len(h.letters))]) {
		h.epoch++ // a letter has gone
	}
	h.letters = all
}

const accounts, items = 40, 20

func newHistory(n, behind int) *history {
	h := &history{behind: behind, states: []state{{map[int]int{}, map[int]string{}}}}
	h.fed.Store(-1)
	for id := range n {
		t := transfer{rand.IntN(accounts), rand.IntN(accounts), 1 + rand.IntN(100), rand.IntN(items), fmt.Sprint("customer ", id)}
		data, err := json.Marshal(t)
		if err != nil {
			panic(err)
		}
		h.log = append(h.log, waltz.Committed{ID: waltz.ID(id), Header: 1, Data: data, Key: fmt.Sprint("key-", id)})
		next := state{maps.Clone(h.states[id].balances), maps.Clone(h.states[id].owners)}
		next.balances[t.From] -= t.Amount
		next.balances[t.To] += t.Amount
		next.owners[t.Item] = t.Owner
		h.states = append(h.states, next)
	}
	return h
}

func (h *history) at(mark waltz.ID) state {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.states[mark+1]
}

// discard takes a transaction out of the last state, as if the tables had never got it.
func (h *history) discard(t transfer) {
	now := h.at(waltz.ID(len(h.log) - 1))
	next := state{maps.Clone(now.balances), now.owners}
	next.balances[t.From] += t.Amount
	next.balances[t.To] -= t.Amount
	h.set(next)
}

// set replaces the last state.
func (h *history) set(s state) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.states[len(h.log)] = s
}

// tables is a snapshot of the tables.
type tables struct {
	state
	mark    waltz.ID
	reading func()
}

// Snapshot has a random mark: behind the feed, or before it.
func (h *history) Snapshot(ctx context.Context, _ waltz.Partition, key string, read func(context.Context, tables, txcontext.State) error) error {
	fed := int(h.fed.Load())
	mark := fed - rand.IntN(h.behind+h.behind/4)
	switch rand.IntN(20) {
	case 0, 1, 2, 3, 4:
		mark = fed + rand.IntN(30)
	case 5:
		mark = fed - rand.IntN(6*h.behind) // beyond what the view remembers
	}
	if h.turn != nil {
		mark = min(mark, fed) // the feed may not come any further before this answer
	}
	mark = max(-1, min(mark, len(h.log)-1)-int(h.back.Swap(0)+h.lost.Load()))
	h.mu.Lock()
	at := txcontext.State{Mark: waltz.ID(mark), Done: waltz.None, Open: len(h.letters), Epoch: h.epoch}
	h.mu.Unlock()
	var n int
	if _, err := fmt.Sscanf(key, "key-%d", &n); err == nil && n <= mark {
		at.Done = waltz.ID(n)
	}
	return read(ctx, tables{h.at(at.Mark), at.Mark, h.reading}, at)
}

func (h *history) WaitFor(ctx context.Context, _ waltz.Partition, id waltz.ID) error {
	h.mu.Lock()
	h.has.Store(max(h.has.Load(), int64(id)+1))
	h.mu.Unlock()
	if h.waits.Add(1) > 1 {
		h.lost.Store(0)
	}
	return ctx.Err()
}

func (h *history) Status() []applier.PartitionStatus {
	h.looks.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lagging != nil {
		return h.lagging
	}
	return []applier.PartitionStatus{{Open: len(h.letters), Epoch: h.epoch, Skipped: h.skipped}}
}

func (h *history) Letters(_ context.Context, _ waltz.Partition, q applier.LetterQuery) (all []applier.Letter, _ error) {
	for _, id := range h.open() {
		if id >= q.From && len(all) < q.Limit {
			h.listed.Add(1)
			all = append(all, applier.Letter{Committed: h.log[id], Code: h.code})
		}
	}
	return all, nil
}

// EachKey fails at first, so that the view begins again when much has happened.
func (h *history) EachKey(_ context.Context, _ waltz.Partition, each func(string)) error {
	fed := int(h.fed.Load())
	if fed < min(2000, len(h.log)/2) {
		return errors.New("away")
	}
	for id := range max(fed-3*h.behind, int(h.has.Load())) - int(h.lost.Load()) { // the view remembers at least the others
		each(fmt.Sprint("key-", id))
	}
	return nil
}

func (h *history) LogID() string   { return "" }
func (h *history) Partitions() int { return 1 }
func (h *history) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return waltz.ID(h.fed.Load()), nil
}

func (h *history) Stamp(context.Context, waltz.Partition, waltz.ID) (waltz.Stamp, error) {
	return 0, nil
}

func (h *history) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	return &feed{h, int(o.From)}, ctx.Err()
}

// feed gives the log in random batches. At the end it waits.
type feed struct {
	h    *history
	next int
}

func (f *feed) Close() error { return nil }

func (f *feed) Next(ctx context.Context, _ int) (waltz.Batch, error) {
	if f.next == len(f.h.log) {
		<-ctx.Done()
		return waltz.Batch{}, ctx.Err()
	}
	if f.h.turn != nil {
		select {
		case <-f.h.turn:
		case <-ctx.Done():
			return waltz.Batch{}, ctx.Err()
		}
	}
	end := min(f.next+1+rand.IntN(20), len(f.h.log))
	b := waltz.Batch{Transactions: f.h.log[f.next:end], HighWaterMark: waltz.ID(end - 1)}
	f.next = end
	f.h.fed.Store(int64(end - 1))
	return b, nil
}

var (
	balances = memory.NewEntity("balance", func(_ context.Context, t tables, keys []int) (map[int]int, error) {
		if t.reading != nil {
			t.reading()
		}
		found := map[int]int{}
		for _, k := range keys {
			found[k] = t.balances[k]
		}
		return found, nil
	})
	owners = memory.NewEntity("owner", func(_ context.Context, t tables, keys []int) (map[int]string, error) {
		found := map[int]string{}
		for _, k := range keys {
			found[k] = t.owners[k]
		}
		return found, nil
	})
	// bags are owners whose value has a slice, so it is never kept.
	bags = memory.NewEntity("bag", func(_ context.Context, t tables, keys []int) (map[int][]string, error) {
		found := map[int][]string{}
		for _, k := range keys {
			found[k] = []string{t.owners[k]}
		}
		return found, nil
	})
)

func changes(c waltz.Committed) ([]memory.Change, error) {
	var t transfer
	if err := json.Unmarshal(c.Data, &t); err != nil {
		return nil, err
	}
	return []memory.Change{
		balances.Becomes(t.From, func(b int) int { return b - t.Amount }),
		balances.Becomes(t.To, func(b int) int { return b + t.Amount }),
		owners.Changed(t.Item), bags.Changed(t.Item),
	}, nil
}

// Whatever the tables lack, whatever makes room, and whatever changes meanwhile: all that one execution
// reads is the state at its mark.
func TestReadsAreOfOneState(t *testing.T) {
	t.Run("values make room", func(t *testing.T) { require.Positive(t, readWhileFed(t, 30*250).Repeated) })
	t.Run("the key filter has room", func(t *testing.T) { readWhileFed(t, 64<<20) })
}

func readWhileFed(t *testing.T, bytesMax int) memory.Stats {
	const behind = 100
	h := newHistory(testrun.Size(20_000, 100_000, 1_000_000), behind)
	v, err := memory.New(h, h, memory.Options{Changes: changes, BehindMax: behind, BytesMax: bytesMax, CheckEvery: 1 << 20})
	require.NoError(t, err)
	stop := run(t, v)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for h.fed.Load() < int64(len(h.log)-1) && !t.Failed() {
				readOnce(t, h, v)
			}
		})
	}
	all.Wait()
	stop()
	s := v.Stats()[0]
	t.Logf("%+v", s)
	require.Positive(t, s.Read)
	require.ErrorIs(t, v.WaitFor(t.Context(), 0, waltz.ID(len(h.log))), memory.ErrEnded)
	return s
}

// run runs a view until stop is called, or the test ends.
func run(t *testing.T, v *memory.View[tables]) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return stop
}

// balance reads one balance.
func balance(t *testing.T, v *memory.View[tables], account int) (b int, err error) {
	err = v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], at txcontext.State) error {
		if at.Open > 0 {
			return errors.New("all decisions are refused")
		}
		b, err = balances.Get(ctx, r, account)
		return err
	})
	return b, err
}

func TestAHoleBlocksAllDecisions(t *testing.T) {
	h := newHistory(10, 1)
	h.fed.Store(9)
	h.code = driver.CodeHole
	h.lagging = []applier.PartitionStatus{{Open: 1, Holes: 1}}
	h.setOpen(5)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	_, err = balance(t, v, 0)
	require.EqualError(t, err, "all decisions are refused", "before the letters are read")
	looks := h.looks.Load()
	require.Eventually(t, func() bool { return h.looks.Load() > looks+1 }, time.Minute, time.Millisecond)
	_, err = balance(t, v, 0)
	require.EqualError(t, err, "all decisions are refused")
}

// Decisions on entities that a dead letter changes are refused, and others go on. If nobody knows what
// the letter changes, all are refused.
func TestDeadLetters(t *testing.T) {
	h := newHistory(1000, 1)
	h.fed.Store(999)
	var poison transfer
	require.NoError(t, json.Unmarshal(h.log[500].Data, &poison))
	other := 0
	for other == poison.From || other == poison.To {
		other++
	}
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	refused := func(account int) bool {
		_, err := balance(t, v, account)
		_, incomplete := errors.AsType[*txcontext.IncompleteError](err)
		return incomplete
	}
	require.False(t, refused(poison.From))

	h.discard(poison)
	h.setOpen(500)
	require.Eventually(t, func() bool { return refused(poison.From) }, time.Minute, time.Millisecond)
	require.True(t, refused(poison.To))
	b, err := balance(t, v, other)
	require.NoError(t, err)
	require.Equal(t, h.at(999).balances[other], b)

	h.setOpen()
	require.Eventually(t, func() bool { return !refused(poison.From) }, time.Minute, time.Millisecond)
	b, err = balance(t, v, poison.From)
	require.NoError(t, err)
	require.Equal(t, h.at(999).balances[poison.From], b, "the letter was discarded")

	h.log[500].Data = []byte("?")
	h.setOpen(500)
	require.Eventually(t, func() bool {
		_, err := balance(t, v, other)
		return err != nil && err.Error() == "all decisions are refused"
	}, time.Minute, time.Millisecond)
}

// The tables lack more than the view remembers, for example because another server has taken over that had
// lost its last commits.
func TestTablesStepBack(t *testing.T) {
	h := newHistory(1000, 1)
	v, err := memory.New(h, h, memory.Options{Changes: changes, BehindMax: 1})
	require.NoError(t, err)
	run(t, v)
	require.NoError(t, v.WaitFor(t.Context(), 0, 999))
	for a := range accounts {
		h.back.Store(900)
		b, err := balance(t, v, a)
		require.NoError(t, err)
		require.Equal(t, h.at(999).balances[a], b)
	}
}

// Functions of the application may panic because of the data. That is an error of this transaction or of
// this value, and the process goes on.
func TestPanics(t *testing.T) {
	h := newHistory(1000, 1)
	v, err := memory.New(h, h, memory.Options{Changes: func(c waltz.Committed) ([]memory.Change, error) {
		if c.ID == 500 {
			panic("an order without items")
		}
		return changes(c)
	}})
	require.NoError(t, err)
	run(t, v)
	require.NoError(t, v.WaitFor(t.Context(), 0, 999))
	b, err := balance(t, v, 1)
	require.NoError(t, err)
	require.Equal(t, h.at(999).balances[1], b)

	bad := memory.NewEntity("bad", func(context.Context, tables, []int) (map[int]int, error) { panic("an empty row") })
	err = v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
		_, err := bad.Get(ctx, r, 1)
		return err
	})
	require.ErrorContains(t, err, "an empty row")
}

// The type of a value can be an interface. Then nil is a value, too.
func TestNilValue(t *testing.T) {
	h := newHistory(1, 1)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	errs := memory.NewEntity("error", func(context.Context, tables, []int) (map[int]error, error) { return nil, nil })
	require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
		value, err := errs.Get(ctx, r, 1)
		require.NoError(t, value)
		return err
	}))
}

// Two contexts ask for the same slice at the same time. Each one gets its own, which it may change.
func TestContextsShareNoSlices(t *testing.T) {
	h := newHistory(1, 1)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	require.NoError(t, v.WaitFor(t.Context(), 0, 0)) // or that transaction may change the bag during the snapshots

	reading, goOn := make(chan struct{}), make(chan struct{})
	slow := memory.NewEntity("slow", func(context.Context, tables, []int) (map[int]int, error) {
		select {
		case reading <- struct{}{}:
			<-goOn
		case <-goOn: // it is read again
		}
		return nil, nil
	})
	require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, one *memory.Reads[tables], _ txcontext.State) error {
		for key := range 8 { // so many goroutines read at the same time
			slow.Ask(one, key)
			<-reading
		}
		return v.Snapshot(ctx, 0, "", func(ctx context.Context, other *memory.Reads[tables], _ txcontext.State) error {
			bags.Ask(one, 1)
			bags.Ask(other, 1)
			close(goOn)
			a, err := bags.Get(ctx, one, 1)
			require.NoError(t, err)
			b, err := bags.Get(ctx, other, 1)
			require.NoError(t, err)
			require.NotSame(t, &a[0], &b[0])
			return nil
		})
	}))
}

// Nobody calls Run, so a context without a time limit would wait for ever.
func TestRunIsNotCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(1, 1)
		v, err := memory.New(h, h, memory.Options{Changes: changes})
		require.NoError(t, err)
		_, err = balance(t, v, 1)
		require.ErrorIs(t, err, applier.ErrNotRunning)
	})
}

// Run ends while a value is being read.
func TestRunEndsDuringARead(t *testing.T) {
	h := newHistory(1, 1)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	stop, reading := run(t, v), make(chan struct{})
	slow := memory.NewEntity("slow", func(ctx context.Context, _ tables, _ []int) (map[int]int, error) {
		close(reading)
		<-ctx.Done()
		return nil, ctx.Err()
	})
	go func() {
		<-reading
		stop()
	}()
	require.ErrorIs(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
		_, err := slow.Get(ctx, r, 1)
		return err
	}), memory.ErrEnded)
}

// The tables have lost transactions, and nobody knows it yet when the view reads all idempotency keys. None
// of them may count as new afterwards.
func TestKeysOfTablesThatStepBack(t *testing.T) {
	h := newHistory(1000, 1)
	h.fed.Store(999)
	h.lost.Store(900)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	for range 1000 {
		require.NoError(t, v.Snapshot(t.Context(), 0, "key-500", func(_ context.Context, _ *memory.Reads[tables], at txcontext.State) error {
			require.EqualValues(t, 500, at.Done)
			return nil
		}))
	}
}

// lettersHistory returns a log whose transaction 500 becomes a dead letter, and a running view of it.
func lettersHistory(t *testing.T) (h *history, v *memory.View[tables], poison transfer) {
	h = newHistory(1000, 1)
	h.fed.Store(999)
	require.NoError(t, json.Unmarshal(h.log[500].Data, &poison))
	v, err := memory.New(h, h, memory.Options{Changes: changes, CheckEvery: time.Hour})
	require.NoError(t, err)
	return h, v, poison
}

// A dead letter is applied while a value without it is being read.
func TestLetterIsAppliedDuringARead(t *testing.T) {
	h, v, poison := lettersHistory(t)
	complete := h.at(999)
	h.discard(poison)
	h.setOpen(500)
	h.lagging = []applier.PartitionStatus{{}} // so only the read tells of the letter
	h.reading = sync.OnceFunc(func() {
		h.set(complete)
		h.setOpen()
	})
	run(t, v)
	b, err := balance(t, v, poison.From)
	require.NoError(t, err)
	require.Equal(t, complete.balances[poison.From], b)
}

// One letter goes and another one comes, so their number is the same.
func TestLetterTakesThePlaceOfAnother(t *testing.T) {
	h, v, poison := lettersHistory(t)
	var other transfer
	for id := waltz.ID(501); ; id++ {
		require.NoError(t, json.Unmarshal(h.log[id].Data, &other))
		if other.From != poison.From && other.From != poison.To {
			h.setOpen(500)
			run(t, v)
			_, err := balance(t, v, poison.From)
			require.Error(t, err)
			h.mu.Lock()
			h.lagging = []applier.PartitionStatus{{Open: 1}}
			h.mu.Unlock()
			h.setOpen(id)
			break
		}
	}
	_, err := balance(t, v, other.From)
	_, incomplete := errors.AsType[*txcontext.IncompleteError](err)
	require.True(t, incomplete, err)
}

// Many transactions wait behind a dead letter. Each of them is read only once.
func TestLettersAreReadOnce(t *testing.T) {
	h, v, poison := lettersHistory(t)
	run(t, v)
	const letters = 400
	for id := waltz.ID(500); id < 500+letters; id++ {
		h.setOpen(append(h.open(), id)...)
		_, _ = balance(t, v, accounts+int(id)) // must be read from the tables
	}
	require.LessOrEqual(t, h.listed.Load(), int64(letters))

	looks := h.looks.Load()
	require.Eventually(t, func() bool { return h.looks.Load() > looks+1 }, time.Minute, time.Millisecond)
	h.mu.Lock()
	h.letters = nil // the tables have stepped back, and this time everything went well
	h.mu.Unlock()
	require.Eventually(t, func() bool {
		_, err := balance(t, v, poison.From)
		return err == nil
	}, 5*time.Second, time.Millisecond)
}

// The memory counts a transaction that the tables have left out, and it was never seen as a letter.
func TestLetterComesAndGoesUnseen(t *testing.T) {
	for name, leave := range map[string]func(h *history){
		"discarded": func(h *history) { h.epoch++ },
		"skipped":   func(h *history) { h.skipped++ },
	} {
		t.Run(name, func(t *testing.T) {
			h, v, poison := lettersHistory(t)
			run(t, v)
			b, err := balance(t, v, poison.From)
			require.NoError(t, err)
			require.Equal(t, h.at(999).balances[poison.From], b)
			h.discard(poison)
			h.mu.Lock()
			leave(h)
			h.mu.Unlock()
			require.Eventually(t, func() bool {
				b, err := balance(t, v, poison.From)
				return err == nil && b == h.at(999).balances[poison.From]
			}, 5*time.Second, time.Millisecond)
		})
	}
}

// If the rules forget a change, or compute it wrongly, the view finds the wrong value and reads it again.
func TestWrongValuesAreFound(t *testing.T) {
	forgetful := func(c waltz.Committed) ([]memory.Change, error) {
		all, err := changes(c)
		return all[:1], err
	}
	wrong := func(c waltz.Committed) ([]memory.Change, error) {
		all, err := changes(c)
		return append(all, balances.Becomes(1, func(b int) int { return b + 1 })), err
	}
	for name, rules := range map[string]func(waltz.Committed) ([]memory.Change, error){"forgetful": forgetful, "wrong": wrong} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(5000, 1)
			h.turn = make(chan struct{})
			found := make(chan string, 1)
			v, err := memory.New(h, h, memory.Options{Changes: rules, CheckEvery: time.Millisecond, Logger: slog.New(slog.NewTextHandler(firstLine(found), nil))})
			require.NoError(t, err)
			run(t, v)
			for {
				for a := range accounts {
					_, err := balance(t, v, a)
					require.NoError(t, err)
				}
				select {
				case h.turn <- struct{}{}:
				case line := <-found:
					require.Regexp(t, `a value in memory was wrong.*entity="balance \d+" in_memory=-?\d+ in_tables=-?\d+ partition=0 last_change=`, line)
					return
				}
			}
		})
	}
}

// The same moment is the same value in every time zone.
func TestTimesAreCompared(t *testing.T) {
	type lease struct{ ends [1]time.Time }
	var read atomic.Int32
	leases := memory.NewEntity("lease", func(context.Context, tables, []int) (map[int]lease, error) {
		read.Add(1)
		return map[int]lease{1: {[1]time.Time{time.Unix(1, 0).UTC()}}}, nil
	})
	h := newHistory(2, 1)
	h.fed.Store(0)
	found := make(chan string, 1)
	v, err := memory.New(h, h, memory.Options{CheckEvery: time.Millisecond, Logger: slog.New(slog.NewTextHandler(firstLine(found), nil)), Changes: func(waltz.Committed) ([]memory.Change, error) {
		return []memory.Change{leases.Becomes(1, func(lease) lease { return lease{[1]time.Time{time.Unix(1, 0).In(time.FixedZone("", 3600))}} })}, nil
	}})
	require.NoError(t, err)
	h.turn = make(chan struct{})
	run(t, v)
	require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
		_, err := leases.Get(ctx, r, 1)
		return err
	}))
	close(h.turn)
	require.NoError(t, v.WaitFor(t.Context(), 0, 1))
	seen := read.Load()
	require.Eventually(t, func() bool { return read.Load() > seen+5 || len(found) > 0 }, time.Minute, time.Millisecond)
	require.Empty(t, found)
}

// firstLine sends the first line that is written.
type firstLine chan string

func (f firstLine) Write(line []byte) (int, error) {
	select {
	case f <- string(line):
	default:
	}
	return len(line), nil
}

// heap returns how much memory is in use.
func heap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc) //nolint:gosec // far below the limit
}

// Long keys, values that grow, and large transactions count, too.
func TestMemoryIsLimited(t *testing.T) {
	const n, length, most = 2000, 10_000, 2 << 20
	text := strings.Repeat("x", length)
	texts := memory.NewEntity("text", func(context.Context, tables, []string) (map[string]string, error) { return nil, nil })
	read := func(v *memory.View[tables], key func(int) string) {
		require.NoError(t, v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
			for i := range n {
				if _, err := texts.Get(ctx, r, key(i)); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	for name, key := range map[string]func(int) string{
		"keys":   func(i int) string { return fmt.Sprint(text, i) },
		"values": func(i int) string { return fmt.Sprint(i) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(n, 1)
			for i := range h.log {
				h.log[i].Data = make([]byte, 3*length)
			}
			h.turn = make(chan struct{})
			before := heap()
			v, err := memory.New(h, h, memory.Options{BytesMax: most, Changes: func(c waltz.Committed) ([]memory.Change, error) {
				large := fmt.Sprint(text, c.ID)
				return []memory.Change{texts.Becomes(key(int(c.ID)), func(string) string { return large + "!" })}, nil
			}})
			require.NoError(t, err)
			run(t, v)
			read(v, key)
			require.LessOrEqual(t, heap()-before, 2*most)
			close(h.turn)
			require.NoError(t, v.WaitFor(t.Context(), 0, n-1))
			require.LessOrEqual(t, heap()-before, 3*most)
			require.Positive(t, v.Stats()[0].Values)
		})
	}
}

// A wait that has ended leaves nothing behind.
func TestWaitsEnd(t *testing.T) {
	h := newHistory(1, 1)
	v, err := memory.New(h, h, memory.Options{Changes: changes})
	require.NoError(t, err)
	run(t, v)
	require.NoError(t, v.WaitFor(t.Context(), 0, 0))
	before := heap()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 100_000 {
		require.ErrorIs(t, v.WaitFor(ctx, 0, 1), context.Canceled)
	}
	require.Less(t, heap()-before, 1<<20)
}

// A value needs at most 140 bytes of memory beside itself.
func TestMemoryOfAValue(t *testing.T) {
	h := newHistory(1, 1)
	h.fed.Store(0)
	v, err := memory.New(h, h, memory.Options{Changes: changes, BytesMax: 1 << 30})
	require.NoError(t, err)
	run(t, v)
	const n, step = 200_000, 200
	before := heap()
	for first := 0; first < n; first += step {
		err := v.Snapshot(t.Context(), 0, "", func(ctx context.Context, r *memory.Reads[tables], _ txcontext.State) error {
			for key := first; key < first+step; key++ {
				balances.Ask(r, key)
			}
			_, err := balances.Get(ctx, r, first)
			return err
		})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return v.Stats()[0].Values == n }, time.Minute, time.Millisecond)
	each := (heap() - before) / n
	t.Log(each, "bytes for a value of 8 bytes; counted as", v.Stats()[0].Bytes/n)
	require.LessOrEqual(t, each, 148)
	require.InDelta(t, each, v.Stats()[0].Bytes/n, 30)
}

func readOnce(t *testing.T, h *history, v *memory.View[tables]) {
	n := max(0, int(h.fed.Load())+rand.IntN(100)-80)
	switch rand.IntN(3) {
	case 0:
		n = rand.IntN(n + 1)
	case 1:
		n = max(0, n-rand.IntN(6*h.behind)) // about where the view begins to forget
	}
	err := v.Snapshot(t.Context(), 0, fmt.Sprint("key-", n), func(ctx context.Context, r *memory.Reads[tables], at txcontext.State) error {
		if at.Done != waltz.None && at.Done != waltz.ID(n) || at.Done == waltz.None && waltz.ID(n) <= at.Mark {
			t.Errorf("key %d at %d: done is %d", n, at.Mark, at.Done)
		}
		a, b, c := rand.IntN(accounts), rand.IntN(accounts), rand.IntN(items)
		balances.Ask(r, a, b)
		x, err := balances.Get(ctx, r, a)
		if err != nil {
			return err
		}
		y, err := balances.Get(ctx, r, b)
		if err != nil {
			return err
		}
		owner, err := owners.Get(ctx, r, c)
		if err != nil {
			return err
		}
		bag, err := bags.Get(ctx, r, c)
		if err != nil {
			return err
		}
		if s := h.at(at.Mark); x != s.balances[a] || y != s.balances[b] || owner != s.owners[c] || bag[0] != s.owners[c] {
			t.Errorf("at %d: balances are %d and %d, want %d and %d; the owner is %s and %s, want %s", at.Mark, x, y, s.balances[a], s.balances[b], owner, bag[0], s.owners[c])
		}
		return nil
	})
	if err != nil && t.Context().Err() == nil {
		t.Error(err)
	}
}
