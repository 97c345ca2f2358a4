package envelope_test

import (
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/envelope"
)

func TestWhatAValueProves(t *testing.T) {
	type pair struct{ A, B string }
	for _, c := range []struct{ fitted, holds, outside any }{
		{100, 127, 128},
		{1000, 9999, -1000},
		{-128, -127, -129},
		{99.4, 99.0, 99.999},
		{"abcde   ", "edcba", "abcdef"},
		{"abcde\r\n", "edcba", "abcdef"},
		{"€", "Œ", "Ł"},
		{"\x01", "\x02", "\x00"},
		{pair{A: "abcde"}, pair{A: "edcba"}, pair{B: "abcde"}},
		{[]int{500}, []int{1, 999}, []int{1, 1000}},
		{map[string]any{"a": "abcde"}, map[string]any{"b": "edcba"}, map[string]any{"abcde": "a"}},
		{time.Unix(-5, 0), time.Unix(-9, 0), time.Time{}},
		{big.NewInt(12345), big.NewInt(54321), big.NewInt(123456)},
		{(*int)(nil), (*int)(nil), new(10)},
	} {
		e := envelope.New(envelope.Ordinary{TextMax: 3, NumberMax: 9})
		require.False(t, e.Holds(c.fitted), c.fitted)
		e.Widen(c.fitted)
		require.True(t, e.Holds(c.holds), c.holds)
		require.False(t, e.Holds(c.outside), c.outside)
	}
}

func BenchmarkHolds(b *testing.B) {
	e := envelope.New(envelope.Ordinary{TextMax: 100, NumberMax: 1000})
	var v any = struct {
		From, To string
		Amount   int64
	}{"account-1234", "account-4321", 100}
	b.ReportAllocs()
	for b.Loop() {
		e.Holds(v)
	}
}

// Otherwise each event with such a number would need a dry run, and those take turns.
func TestANegativeNumberThatHasFittedIsHeld(t *testing.T) {
	for _, value := range []any{-1, -10, -128, -1000, int64(math.MinInt64), -1.0, -100.0} {
		e := envelope.New(envelope.Ordinary{Unsigned: true})
		require.False(t, e.Holds(value))
		e.Widen(value)
		require.True(t, e.Holds(value), value)
	}
}
