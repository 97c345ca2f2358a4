package shape

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	boxed[T any] struct{ Value T }
	rawFields    struct {
		Raw   json.RawMessage
		Boxed boxed[json.RawMessage]
	}
	rawMap map[string]json.RawMessage
)

func (*rawFields) UnmarshalJSON([]byte) error { return nil }
func (*rawMap) UnmarshalJSON([]byte) error    { return nil }

// These are the names that builds with Go 1.26 have stored.
func TestDecodersWithRawMessagesKeepTheirStoredNames(t *testing.T) {
	require.Equal(t, "shape.rawFields#c8825d44", decoderName(reflect.TypeFor[rawFields]()))
	require.Equal(t, "shape.rawMap#9ad93d20", decoderName(reflect.TypeFor[rawMap]()))
}
