package shape_test

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/shape"
)

type (
	Stamp struct {
		ID uuid.UUID
		At time.Time
	}
	parcel struct {
		Name      string     `json:"name,omitempty"`
		Delivered *time.Time `json:",omitempty"`
		Counts    []*int32
	}
	shipment struct {
		Stamp
		Parcels []parcel
		First   *parcel
		Label   []byte
	}
	chain struct{ Next *chain }
)

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func randomShipment(r *rand.Rand) shipment {
	someTime := func() time.Time {
		at := time.Unix(r.Int64N(4e9), r.Int64N(1e9))
		return pick(r, time.Time{}, at.UTC(), at.UTC(), at.UTC(), at.UTC(), at, at.In(time.FixedZone("CET", 3600)))
	}
	someParcel := func() parcel {
		return parcel{
			Name:      pick(r, "", "a", "<ü>\x00", "b", "c", "\xff"),
			Delivered: pick(r, nil, new(someTime())),
			Counts:    pick(r, nil, []*int32{}, []*int32{nil, new(r.Int32())}),
		}
	}
	return shipment{
		Stamp:   Stamp{uuid.UUID{byte(r.Uint32())}, someTime()},
		Parcels: pick(r, nil, []parcel{}, []parcel{someParcel(), someParcel()}),
		First:   pick(r, nil, new(someParcel())),
		Label:   pick(r, nil, []byte{}, []byte{0xff}),
	}
}

func TestReadBackEqualsDecoding(t *testing.T) {
	s := shape.Of(reflect.TypeFor[shipment](), true)
	exact := s.Exact(reflect.TypeFor[shipment]())
	r := rand.New(rand.NewPCG(1, 2))
	copies := 0
	for range 2000 {
		written := randomShipment(r)
		data, err := json.Marshal(written)
		require.NoError(t, err)
		read, found, certain := exact.ReadBack(written, data)
		if !certain {
			continue
		}
		copies++
		var decoded shipment
		require.NoError(t, json.Unmarshal(data, &decoded))
		scribble(&written)
		require.Equal(t, decoded, read)
		require.Equal(t, s.Scan(data), found)
	}
	require.Greater(t, copies, 500)
}

// scribble changes everything that a shallow copy would share.
func scribble(s *shipment) {
	clear(s.Label)
	parcels := s.Parcels
	if s.First != nil {
		parcels = append(parcels[:len(parcels):len(parcels)], *s.First)
		*s.First = parcel{Name: "changed"}
	}
	for _, p := range parcels {
		if p.Delivered != nil {
			*p.Delivered = time.Unix(1, 0)
		}
		if len(p.Counts) > 0 {
			*p.Counts[1]++
		}
	}
	clear(s.Parcels)
}

func TestTypesThatMustBeDecoded(t *testing.T) {
	for _, value := range []any{
		chain{},
		struct{ List *[]int }{},
		struct{ Number **int }{},
		struct{ Any []any }{},
		struct{ Raw *json.RawMessage }{},
		struct{ ByName map[string]int }{},
		struct{ *Stamp }{},
		struct{ hidden int }{},
		struct {
			List []int `json:",omitempty"`
		}{},
		struct {
			Cache []int `json:"-"`
		}{},
		struct {
			Stamp
			ID int
		}{},
	} {
		of := reflect.TypeOf(value)
		require.Nil(t, shape.Of(of, true).Exact(of), "%T", value)
	}
}
