package jsontype

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTagsWithANewMeaningAreRefused(t *testing.T) {
	for tag, remedy := range map[string]string{
		"price€":            "remove the name",
		"नाम":               "remove the name",
		"a'b":               "remove the name",
		",embed":            "remove the option embed",
		"at,format:unix":    "remove the option format:unix",
		"größe,omitempty":   "",
		"$a-b.c d,omitzero": "",
		"'quoted'":          "",
		",inline":           "",
		"-":                 "",
	} {
		inner := reflect.StructOf([]reflect.StructField{{Name: "Price", Type: reflect.TypeFor[int](), Tag: reflect.StructTag(`json:"` + tag + `"`)}})
		outer := reflect.StructOf([]reflect.StructField{{Name: "Lines", Type: reflect.SliceOf(reflect.PointerTo(inner))}})

		for range 2 { // the second result comes from the cache
			if remedy == "" {
				require.NoError(t, CheckTags(outer), tag)
			} else {
				require.ErrorContains(t, CheckTags(outer), remedy, tag)
			}
		}
	}
}

func TestATreeIsCheckedOnce(t *testing.T) {
	type tree struct{ Children []tree }
	require.NoError(t, CheckTags(reflect.TypeFor[tree]()))
}

type withDefaults struct {
	Price int `json:"price€"`
}

func (w *withDefaults) UnmarshalJSON(data []byte) error {
	type plain withDefaults
	*w = withDefaults{Price: 1}
	return json.Unmarshal(data, (*plain)(w))
}

func TestAMethodForDefaultsHidesNoTag(t *testing.T) {
	require.ErrorContains(t, CheckTags(reflect.TypeFor[withDefaults]()), "remove the name")
}
