package gateway

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

const sample = `{"a":[0,-1.5,true,false,null,{},[]],"a longer name":"é \" \\ \n and some more text","n":123456789012345}`

// Whatever one byte is changed to, added or taken away, the short way takes only valid JSON.
func TestPlainJSONIsValid(t *testing.T) {
	require.True(t, plainJSON([]byte(sample)))
	check := func(text string) {
		if data := []byte(text); plainJSON(data) {
			require.True(t, json.Valid(data) && utf8.Valid(data), "%q", text)
			compact, s := appendCompact(nil, data)
			require.True(t, s == shape{} && len(compact) == len(data), "%q", text)
		}
	}
	for i := range len(sample) {
		check(sample[:i])
		check(sample[:i] + sample[i+1:])
		for c := range 256 {
			one := string([]byte{byte(c)})
			check(sample[:i] + one + sample[i:])
			check(sample[:i] + one + sample[i+1:])
		}
	}
}

// What the gateway takes and gives is JSON for encoding/json too, with the same data.
func FuzzJSON(f *testing.F) {
	f.Add([]byte(`{"kind":"k","data":{"a" : [1e5, "\\", "\" "]},"write":["a:1",{"name":"b","number":"2"}],"high_water_mark":-1}`))
	f.Add([]byte(`[{"data":null},{"data_base64":"AA=="}]`))
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, text []byte) {
		compact := func(text []byte) string {
			var b bytes.Buffer
			require.NoError(t, json.Compact(&b, text))
			return b.String()
		}
		if plainJSON(text) {
			require.True(t, jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)))
			_, s := appendCompact(nil, text)
			require.Zero(t, s)
		}
		var read struct{ Data json.RawMessage }
		require.NoError(t, json.Unmarshal(append(appendData([]byte(`{"a":0`), text, asJSON), '}'), &read))
		if read.Data != nil {
			require.Equal(t, compact(text), string(read.Data))
		}

		b, err := decodeBody(bytes.Clone(text), waltz.Limits{}, KindNames{})
		if err != nil {
			require.Less(t, problemOf(err).Status, 500)
			return
		}
		if !b.array {
			text = append(append([]byte{'['}, text...), ']')
		}
		var written []struct{ Data json.RawMessage }
		require.NoError(t, json.Unmarshal(text, &written))
		require.Len(t, b.transactions, len(written))
		for i, tx := range written {
			if tx.Data != nil {
				require.Equal(t, compact(tx.Data), string(b.transactions[i].Data))
			}
		}
	})
}
