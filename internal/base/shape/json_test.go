package shape

import (
	"encoding/json/jsontext"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	level   int
	shouted string
	trimmed string
)

func (level) AppendText(b []byte) ([]byte, error) { return append(b, "high"...), nil }

func (s shouted) MarshalJSONTo(to *jsontext.Encoder) error {
	return to.WriteToken(jsontext.String(strings.ToUpper(string(s))))
}

func (s *trimmed) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	token, err := from.ReadToken()
	*s = trimmed(strings.TrimSpace(token.String()))
	return err
}

func TestACopyNeverReplacesTheMethodsOfJSONv2(t *testing.T) {
	for _, value := range []any{struct{ A level }{}, struct{ A shouted }{}, struct{ A trimmed }{}} {
		of := reflect.TypeOf(value)
		require.Nil(t, Of(of, true).Exact(of), "%T", value)
	}
}

func TestATagWithANewMeaningIsACertainLoss(t *testing.T) {
	type priced struct {
		Price int `json:"price€"`
	}

	losses := Losses(reflect.TypeFor[priced]())
	require.Len(t, losses, 1)
	require.True(t, losses[0].Certain)
	require.Contains(t, losses[0].Text, "the field Price of shape.priced")
}
