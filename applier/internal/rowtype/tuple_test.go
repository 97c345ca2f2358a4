package rowtype

import (
	"bytes"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireSorted checks that values in ascending order have such bytes, whatever follows them.
func requireSorted[T any](t *testing.T, ascending ...T) {
	t.Helper()
	tuple, err := TupleOf(reflect.TypeFor[T](), true)
	require.NoError(t, err)
	var last []byte
	texts := map[string]bool{}
	for i := range ascending {
		v := reflect.ValueOf(&ascending[i]).Elem()
		sorted, err := tuple.AppendSorted(nil, v)
		require.NoError(t, err)
		require.Positive(t, bytes.Compare(sorted, last), "%v", ascending[i])
		last = append(sorted, 0xff, 0xff, 0xff)
		text, err := tuple.Text(v)
		require.NoError(t, err)
		texts[text] = true
	}
	require.Len(t, texts, len(ascending))
}

func TestTuplesSortLikeTheirValues(t *testing.T) {
	t.Parallel()
	requireSorted[int64](t, math.MinInt64, -65536, -257, -256, -255, -1, 0, 1, 255, 256, 65536, math.MaxInt64)
	requireSorted(t, -math.MaxFloat64, -1.5, -1, -math.SmallestNonzeroFloat64, 0, math.SmallestNonzeroFloat64, 1, math.MaxFloat64)
	requireSorted(t, false, true)
	requireSorted(t, "", "\x01", " ", "A", "a", "a ", "ab", "ä", "😀")
	requireSorted(t, []byte{}, []byte{0}, []byte{0, 0}, []byte{0, 255}, []byte{1}, []byte{255, 255})
	requireSorted(t, nil, new(""), new("%null"))
	requireSorted(t, time.Time{}, time.Unix(-1, 0), time.Unix(0, 0), time.Unix(0, 1000).In(time.FixedZone("", -3600)))
	type price struct {
		Amount string `waltz:"type=decimal(30,2)"`
	}
	requireSorted(t, price{"-100000000000000000000"}, price{"-10"}, price{"-9.5"}, price{"0"}, price{"9.5"}, price{"10"}, price{"100000000000000000000"})
	type pair struct{ A, B string }
	requireSorted(t, pair{"", "z"}, pair{"a", "/b"}, pair{"a", "z"}, pair{"a/", "b"})
}

func TestTheBytesOfATupleAreStored(t *testing.T) {
	t.Parallel()
	value := struct {
		A, B int
		C    *string
		D    float64
		E    *bool
	}{A: 258, B: -2, C: new("x"), D: 1}
	tuple, err := TupleOf(reflect.TypeOf(value), true)
	require.NoError(t, err)
	sorted, err := tuple.AppendSorted(nil, reflect.ValueOf(&value).Elem())
	require.NoError(t, err)
	require.Equal(t, "\x82\x01\x02"+"\x7f\xfd"+"\x01x\x00\x00"+"\xbf\xf0\x00\x00\x00\x00\x00\x00"+"\x00", string(sorted))
	text, err := tuple.Text(reflect.ValueOf(&value).Elem())
	require.NoError(t, err)
	require.Equal(t, "258/-2/x/1/%null", text)
}
