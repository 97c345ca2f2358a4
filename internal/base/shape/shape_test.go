package shape

import (
	"encoding/json"
	"math/big"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/apd/v3"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/waltz-log/waltz/internal/servicestate/gotype"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func readBack(t *testing.T, value any) any {
	data, err := json.Marshal(value)
	require.NoError(t, err)
	back := reflect.New(reflect.TypeOf(value))
	require.NoError(t, json.Unmarshal(data, back.Interface()))
	return back.Elem().Interface()
}

type (
	login struct {
		Name string
		Hash string `json:"-"`
	}
	// public hides a field with a method.
	public struct{ Name, Hash string }
	masked string
	// amount has two forms of each value: 100 cents read back as 1 unit.
	amount struct{ Digits, Scale int }
	// derived fills a hidden field when it is decoded.
	derived struct {
		Name   string
		Length int    `json:"-"`
		cache  string `json:"-"`
	}
)

func (p public) MarshalJSON() ([]byte, error) { return json.Marshal(login{Name: p.Name}) }

func (masked) MarshalText() ([]byte, error) { return []byte("***"), nil }

func (a amount) MarshalJSON() ([]byte, error) {
	for range a.Scale {
		a.Digits /= 10
	}
	return json.Marshal(a.Digits)
}

func (a *amount) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &a.Digits) }

func (d *derived) UnmarshalJSON(data []byte) error {
	type plain derived
	err := json.Unmarshal(data, (*plain)(d))
	d.Length = len(d.Name)
	return err
}

func TestRestore(t *testing.T) {
	type all struct {
		Login   login
		Pointer *login
		List    []login
		Array   [1]login
		Map     map[string]login
		Public  public
		Masked  masked
		Tags    []string `json:",omitempty"`
	}
	l := login{"a", "hash"}
	written := all{l, &l, []login{{}, l}, [1]login{l}, map[string]login{"a": l}, public(l), "secret", []string{}}
	read := readBack(t, written)
	restored, paths := Restore(written, read)
	require.Equal(t, written, restored)
	require.Equal(t, readBack(t, written), read, "the argument is not changed")
	require.Equal(t, []string{"Login.Hash", "Pointer.Hash", "List.Hash", "Array.Hash", "Map.Hash", "Public.Hash", "Masked", "Tags"}, paths)
	require.Equal(t, paths[:len(paths)-1], Dropped(written, read))
	require.True(t, MayDrop(reflect.TypeFor[map[string][]*login]()))
	require.False(t, MayDrop(reflect.TypeFor[[]struct{ At time.Time }]()))
}

func TestRestoreKeepsWhatDecodingAdds(t *testing.T) {
	written := derived{Name: "ada", cache: "x"}
	restored, paths := Restore(written, readBack(t, written))
	require.Equal(t, derived{"ada", 3, "x"}, restored)
	require.Equal(t, []string{"cache"}, paths)
	require.Empty(t, Dropped(written, readBack(t, written)))
}

func TestAnotherFormOfAValueIsNoLoss(t *testing.T) {
	type forms struct {
		Amount     amount
		Decimal    *apd.Decimal
		Big        *big.Int
		Now, Never time.Time
	}
	written := forms{amount{100, 2}, apd.New(100, -2), new(big.Int).Sub(big.NewInt(1), big.NewInt(1)), time.Now(), time.Time{}.In(time.FixedZone("", 0))}
	require.Empty(t, Dropped(written, readBack(t, written)))
	restored, _ := Restore(written, readBack(t, written))
	require.Equal(t, amount{Digits: 1}, restored.(forms).Amount)
}

func TestLocksAndTheStateOfProtobufAreNoLoss(t *testing.T) {
	type guarded struct {
		Mutex   sync.Mutex `json:"-"`
		Message *wrapperspb.StringValue
	}
	written := &guarded{Message: wrapperspb.String("a")}
	written.Mutex.Lock()
	require.Positive(t, proto.Size(written.Message))
	_, paths := Restore(written, readBack(t, written))
	require.Empty(t, paths)
}

func goTypeOf[T any]() string { return Of(reflect.TypeFor[T](), true).GoType }

func TestReads(t *testing.T) {
	for _, wider := range [][2]string{
		{goTypeOf[int32](), goTypeOf[*int]()},
		{goTypeOf[uint32](), goTypeOf[int64]()},
		{goTypeOf[int32](), goTypeOf[float64]()},
		{goTypeOf[float32](), goTypeOf[float64]()},
		{goTypeOf[[2]int8](), goTypeOf[[]int16]()},
		{goTypeOf[map[string][]uint16](), goTypeOf[map[string][]uint64]()},
		{goTypeOf[string](), goTypeOf[any]()},
		{goTypeOf[time.Time](), goTypeOf[json.RawMessage]()},
	} {
		require.True(t, gotype.Reads(wider[1], wider[0]), wider)
		require.False(t, gotype.Reads(wider[0], wider[1]), wider)
	}
	unrelated := []string{
		goTypeOf[int64](), goTypeOf[uint64](), goTypeOf[float64](), goTypeOf[string](), goTypeOf[[]byte](), goTypeOf[json.Number](),
		goTypeOf[time.Time](), goTypeOf[uuid.UUID](), goTypeOf[[2]int](), goTypeOf[[3]int](), goTypeOf[map[int]int](), goTypeOf[map[string]int](),
		goTypeOf[login](), goTypeOf[derived](), goTypeOf[amount](),
	}
	for i, a := range unrelated {
		for j, b := range unrelated {
			require.Equal(t, i == j, gotype.Reads(a, b), "%s reads %s", a, b)
		}
	}
}

func TestTruncated(t *testing.T) {
	type limited struct {
		Pairs  [][2]int
		Small  map[string]float32
		Large  float64
		Others []int
	}
	s := Of(reflect.TypeFor[limited](), true)
	require.NoError(t, s.Truncated([]byte(`{"Pairs":[[1,2],[1],null],"Small":{"a":0.10,"b":-0},"Large":123456789012345670000,"Others":[1,2,3],"Unknown":[1]}`)))
	require.ErrorContains(t, s.Truncated([]byte(`{"Pairs":[[1,2,3]]}`)), "Pairs has 3 elements")
	require.ErrorContains(t, s.Truncated([]byte(`{"Small":{"a":0.123456789}}`)), "than a float32 holds")
	require.ErrorContains(t, s.Truncated([]byte(`{"Large":9007199254740993}`)), "than a float64 holds")
}

func TestLacksFindsTheFieldsThatAScanFindsUnknown(t *testing.T) {
	type lists []lists
	s := Of(reflect.TypeFor[struct {
		Lines  []struct{ Price int }
		ByName map[string]struct{ Price int }
		Raw    json.RawMessage
		Lists  lists
		Dotted int `json:"a.b"`
	}](), true)

	for _, path := range []string{"Lines", "lines.price", "ByName.Price", "Raw.anything", "Lists.anything", "a.b"} {
		require.False(t, s.Lacks(path), path)
	}
	for _, path := range []string{"Tip", "Lines.Discount", "ByName.Discount", "Meta.Source", "LinesPrice"} {
		require.True(t, s.Lacks(path), path)
	}
}
