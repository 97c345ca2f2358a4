package budget

import (
	"bytes"
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const messageMax = 1280 << 10

func newBudget(log *bytes.Buffer) *Budget {
	return New(Options{Bytes: 256 << 20, MessageMax: messageMax, Slots: [kinds]int{10_000, 10_000}, Logger: slog.New(slog.NewTextHandler(log, nil))})
}

// try reserves room if there is some now.
func try(r *Reader) (size int, ok bool) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	size, err := r.Reserve(ended)
	return size, err == nil
}

// stall opens n readers that never give back a message, and returns how many have got one. Their
// records have at least recordBytes.
func stall(t *testing.T, b *Budget, client, conn string, n, recordBytes int) (served int) {
	t.Helper()
	for range n {
		r, err := b.Open(client, conn, Feed, 1)
		require.NoError(t, err)
		if size, ok := try(r); ok {
			r.Keep(max(size, recordBytes))
			served++
		}
	}
	return served
}

func TestStalledReadersLeaveRoomForOthers(t *testing.T) {
	var log bytes.Buffer
	b := newBudget(&log)
	require.Less(t, stall(t, b, "a", "1", 1000, 1<<20), 1000)
	require.InDelta(t, 64<<20, b.Stats().Bytes, messageMax, "a quarter for one connection")
	for i := range 100 {
		stall(t, b, "a", "more"+strconv.Itoa(i), 50, 1<<20)
	}
	require.InDelta(t, 128<<20, b.Stats().Bytes, messageMax, "half for one client")
	other, err := b.Open("b", "1", Read, 1)
	require.NoError(t, err)
	size, ok := try(other)
	require.True(t, ok)
	require.Equal(t, Large, size)
	require.Equal(t, 1, strings.Count(log.String(), "client does not take its feeds"))
	require.Contains(t, log.String(), "client=a from=1")
}

// An application may leave thousands of feeds unread while it waits for another one.
func TestStalledReadersDoNotBlockTheirConnection(t *testing.T) {
	require.Equal(t, 5000, stall(t, newBudget(&bytes.Buffer{}), "a", "1", 5000, 1000))
}

func TestNobodyGetsAllSlots(t *testing.T) {
	var log bytes.Buffer
	b := newBudget(&log)
	fill := func(client, conn string, slots int) (n int, err error) {
		for ; ; n++ {
			if _, err := b.Open(client, conn, Feed, slots); err != nil {
				return n, err
			}
		}
	}
	n, err := fill("a", "1", 1)
	require.Equal(t, 8100, n)
	require.EqualError(t, err, "client a has 8100 subscriptions already, which is its share of the server's 10000: close some")
	for i := range 1000 {
		more, _ := fill("a", "more"+strconv.Itoa(i), 1)
		n += more
	}
	require.Equal(t, 9000, n)
	n, _ = fill("b", "1", 10)
	require.Equal(t, 81, n)
	require.EqualValues(t, 1002, b.Stats().Refused)
	require.Equal(t, 1, strings.Count(log.String(), "reader was refused"))
	_, err = b.Open("a", "1", Read, 1)
	require.NoError(t, err, "reads have their own slots")
}

func TestWaitingReadersGetRoomInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Options{Bytes: 100, MessageMax: 100, Slots: [kinds]int{100, 100}, Logger: slog.New(slog.DiscardHandler)})
		first, err := b.Open("first", "1", Feed, 1)
		require.NoError(t, err)
		_, ok := try(first)
		require.True(t, ok)
		served := make(chan string, 4)
		for _, client := range []string{"a", "a", "a", "b"} {
			r, err := b.Open(client, "1", Feed, 1)
			require.NoError(t, err)
			go func() {
				defer r.Close()
				if _, err := r.Reserve(t.Context()); err == nil {
					served <- client
				}
			}()
			synctest.Wait()
		}
		require.Equal(t, 4, b.Stats().Waiting)
		first.Close()
		require.Equal(t, "abaa", <-served+<-served+<-served+<-served)
	})
}

// Whatever readers do, the budget holds, and nothing is left when they are closed.
func TestBudgetHolds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := New(Options{Bytes: 1000, MessageMax: 100, Slots: [kinds]int{30, 30}, Logger: slog.New(slog.DiscardHandler)})
		name := rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f"})
		var open []*Reader
		held := 0
		for range 100 {
			r, err := b.Open(name.Draw(t, "client"), name.Draw(t, "conn"), Kind(rapid.IntRange(0, 1).Draw(t, "kind")), rapid.IntRange(1, 2).Draw(t, "slots"))
			if err != nil {
				continue
			}
			n := 0
			if _, ok := try(r); ok {
				require.Equal(t, held+100, b.Stats().Bytes)
				require.LessOrEqual(t, held+100, 1000)
				n = rapid.IntRange(0, 100).Draw(t, "kept")
				r.Keep(n)
			}
			if rapid.Bool().Draw(t, "stalls") {
				open, held = append(open, r), held+n
				continue
			}
			r.Close()
			r.Free(n) // gRPC may drop a message after its stream has ended
		}
		require.LessOrEqual(t, max(b.total.slots[Feed], b.total.slots[Read]), 30)
		for _, r := range open {
			r.Close()
		}
		require.Zero(t, b.Stats().Bytes+b.Stats().Waiting+len(b.total.children)+len(b.waiting))
	})
}
