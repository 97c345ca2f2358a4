package subject

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

type order struct {
	Buyer struct {
		Name string `json:"name"`
	} `json:"buyer"`
	Account uint64
	Shop    int8 `json:"shop,omitempty"`
	Quoted  int  `json:",string"`
	Device  uuid.UUID
	Hidden  string `json:"-"`
}

func TestInstancesAndCommandsReadTheSameSubject(t *testing.T) {
	k := &model.Kind{}
	k.Type = reflect.TypeFor[order]()
	k.Encode = json.Marshal
	k.Decode = func(c waltz.Committed) (any, error) {
		var o order
		err := json.Unmarshal(c.Data, &o)
		return o, err
	}
	const device = "0a1b2c3d-0000-4000-8000-000000000001"
	data := []byte(`{"BUYER":{"name":"a\u0026b"},"Account":18446744073709551615,"Quoted":"-7","Device":"` + device + `"}`)
	for want, address := range map[string]func(any) any{
		"a&b":                  func(o any) any { return &o.(*order).Buyer.Name },
		"18446744073709551615": func(o any) any { return &o.(*order).Account },
		"0":                    func(o any) any { return &o.(*order).Shop },
		"-7":                   func(o any) any { return &o.(*order).Quoted },
		device:                 func(o any) any { return &o.(*order).Device },
	} {
		s, err := Field{k.Type, address}.OfCauses(k)
		require.NoError(t, err)
		require.Equal(t, want, s.Of(&waltz.Committed{Data: data}))
		got, _ := s.Field.OfData(data)
		require.Equal(t, want, got)
		_, known := s.Field.OfData([]byte(`{}`))
		require.Equal(t, want == "0", known, "only an omitted field may be missing")
	}
	s, err := Field{k.Type, func(o any) any { return &o.(*order).Hidden }}.OfCauses(k)
	require.NoError(t, err)
	require.Nil(t, s.Field)
}
