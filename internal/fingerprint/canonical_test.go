package fingerprint

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// releasedLock is the algorithm of Waltz 0.5.0 for a body without secrets. Logs have its results.
func releasedLock(t *testing.T, body []byte) waltz.LockID {
	var tree any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	require.NoError(t, d.Decode(&tree))

	text, err := json.Marshal(tree)
	require.NoError(t, err)
	return waltz.LockName("waltz.request").Text(string(text))
}

type generator struct{ *rand.Rand }

func (g generator) pick(all ...string) string { return all[g.IntN(len(all))] }
func (g generator) space() string             { return g.pick("", "", " ", "\r\n\t") }

func (g generator) several(separator string, one func() string) string {
	all := make([]string, g.IntN(5))
	for i := range all {
		all[i] = one()
	}
	return strings.Join(all, separator)
}

// text returns a string in which one of rarity parts is unusual.
func (g generator) text(rarity int) string {
	return g.space() + `"` + g.several("", func() string {
		if g.IntN(rarity) > 0 {
			return g.pick("a", "b", "A", " ", "!", ",", ":", "}", "]", "/", "'", "\x7f")
		}
		return g.pick("<", ">", "&", `\"`, `\\`, `\/`, `\n`, `\b`, `\u0061`, `\u003C`, `\ud83d`, `\ude00`, "ü", "\u2028", "\xff", "token")
	}) + `"` + g.space()
}

func (g generator) value(depth int) string {
	switch kind := g.IntN(6 - depth); kind {
	case 0:
		return g.space() + g.pick("null", "true", "false", "0", "-0", "1.50", "1E+2", "123456789012345678901234567890") + g.space()
	case 1:
		return g.text(3)
	case 2:
		return "[" + g.space() + g.several(",", func() string { return g.value(depth + 1) }) + "]"
	}
	return "{" + g.space() + g.several(",", func() string { return g.text(30) + ":" + g.value(depth+1) }) + "}"
}

func TestHashesAreThoseOfEarlierReleases(t *testing.T) {
	const seeds = 20000
	raw := NewType(reflect.TypeFor[json.RawMessage]())
	require.False(t, raw.mayHaveSecret)

	withoutTree := 0
	for seed := range uint64(seeds) {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		nesting := g.IntN(2) * g.IntN(depthMax)
		body := json.RawMessage(strings.Repeat("[", nesting) + g.value(0) + strings.Repeat("]", nesting))

		sent, marshaled := raw.Of(body, &body), Of(body, body)

		want := []waltz.LockID{releasedLock(t, body)}
		require.Equal(t, want, sent.Locks, "seed %d: %s", seed, body)
		require.Equal(t, want, marshaled.Locks, "seed %d: %s", seed, body)
		require.ElementsMatch(t, marshaled.Suspects, sent.Suspects, "seed %d", seed)
		if (&canonical{in: body}).value(0) {
			withoutTree++
		}
	}
	require.Greater(t, withoutTree, seeds*2/3)
}

func TestATypeThatMayHaveASecretIsStripped(t *testing.T) {
	for _, value := range []any{map[int][]*renamed{1: {{"a", "x"}}}, &login{Proof: "x"}, []any{renamed{"a", "x"}}} {
		body, err := json.Marshal(value)
		require.NoError(t, err)

		sent := NewType(reflect.TypeOf(value)).Of(body, value)

		require.Equal(t, of(t, value).Locks, sent.Locks)
		require.NotEqual(t, releasedLock(t, body), sent.Locks[0])
		require.Empty(t, sent.Sparse)
	}
}

// computed has a member whose value is not that of its field.
type computed struct{ A, B int }

func (c computed) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"A": c.B}) }

func TestTheSparseHashSkipsOnlyZeroFields(t *testing.T) {
	type narrow struct{ A int }
	type wide struct {
		A  int
		P  *int
		At time.Time
		L  []int
		S  string `waltz:"secret"`
	}
	type embedding struct{ *narrow }

	for i, c := range []struct {
		a, b any
		same bool
	}{
		{narrow{1}, wide{A: 1, S: "x"}, true},
		{[]*narrow{{}}, []*wide{{}}, true},
		{map[int]narrow{1: {1}}, map[int]wide{1: {A: 1}}, true},
		{narrow{1}, wide{}, false},
		{wide{}, wide{P: new(0)}, false},
		{wide{}, wide{L: []int{}}, false},
		{map[string]int{"a": 0}, map[string]int{}, false},
		{[]any{narrow{}}, []any{wide{}}, false},
		{embedding{}, embedding{&narrow{}}, false},
		{computed{B: 1}, computed{B: 2}, false},
	} {
		require.Equal(t, c.same, of(t, c.a).Equal(of(t, c.b)), "case %d", i)
	}

	require.Empty(t, of(t, narrow{1}).Sparse, "a value without zero fields needs no further lock")
	require.Equal(t, []waltz.LockID{releasedLock(t, []byte(`{"A":0}`))}, of(t, narrow{}).Locks)
}

func BenchmarkRequest(b *testing.B) {
	var transfer struct{ From, To, Amount int64 }
	body := []byte(`{"From":12345,"To":67890,"Amount":100}`)
	request := httptest.NewRequest("POST", "/transfers", nil)
	known := NewType(reflect.TypeOf(transfer))

	for name, t := range map[string]Type{"tree=no": known, "tree=yes": {known.fields, true}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				t.Of(body, &transfer).AddRoute(request, "", t)
			}
		})
	}
}
