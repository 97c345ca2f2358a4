package fingerprint

import (
	"encoding/json"
	"math"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type (
	card struct {
		Last4 string
		Code  string `json:"cvc" waltz:"secret"`
	}
	// renamed has a method that moves its secret.
	renamed struct {
		User string
		Key  string `waltz:"secret"`
	}
	// login is written as protoc-gen-go writes a message.
	login struct {
		User   string `protobuf:"bytes,1,opt,name=user,proto3" json:"user,omitempty"`
		Proof  string `protobuf:"bytes,2,opt,name=proof,proto3" json:"proof,omitempty"`
		Method any
	}
)

func (r renamed) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"User": r.User, "other": r.Key})
}

func (*login) ProtoReflect() protoreflect.Message {
	field := func(name string, number int32, secret bool) *descriptorpb.FieldDescriptorProto {
		return &descriptorpb.FieldDescriptorProto{
			Name: &name, Number: &number, Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(),
			Options: &descriptorpb.FieldOptions{DebugRedact: &secret},
		}
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{Name: new("login.proto"), MessageType: []*descriptorpb.DescriptorProto{{
		Name: new("Login"), Field: []*descriptorpb.FieldDescriptorProto{field("user", 1, false), field("proof", 2, true), field("one_code", 3, true)},
	}}}, nil)
	if err != nil {
		panic(err)
	}
	return dynamicpb.NewMessage(file.Messages().Get(0))
}

func of(t *testing.T, value any) *Request {
	body, err := json.Marshal(value)
	require.NoError(t, err)
	return Of(body, value)
}

func TestSecretsAreSkippedAtAnyDepth(t *testing.T) {
	type inner struct{ Phrase string }
	type oneCode struct {
		OneCode string `protobuf:"bytes,3,opt,name=one_code,json=oneCode,proto3,oneof"`
	}
	type request struct {
		inner  `waltz:"secret"`
		Cards  []*card
		ByName map[int]card
		Any    any
	}
	c := card{"1234", "999"}
	for want, value := range map[string]any{
		`{"Any":[{"Last4":"1234"}],"ByName":{"1":{"Last4":"1234"}},"Cards":[{"Last4":"1234"},null]}`: request{inner{"x"}, []*card{&c, nil}, map[int]card{1: c}, []any{c}},

		`{"User":"a"}`:             renamed{"a", "x"},
		`{"Method":{},"user":"a"}`: &login{"a", "x", &oneCode{"x"}},
		`["seat",1.0]`:             json.RawMessage(`["seat", 1.0]`),
		`null`:                     nil,
	} {
		r := of(t, value)
		require.Equal(t, RequestLock.Text(want), r.Locks[0], want)
		require.Empty(t, r.Suspects)
	}
}

func TestAFlatValueHasTheFingerprintOfAnyOther(t *testing.T) {
	type order struct {
		Quantity float64
		Item     int64  `json:"item,string"`
		Note     string `json:"a <note>"`
		Gift     bool   `json:",omitempty"`
	}
	for _, flat := range []order{{1e21, 17, "<é\u2028>", true}, {1, 17, "x", false}, {Item: 17}, {Quantity: math.Copysign(0, -1)}, {}} {
		body, err := json.Marshal(flat)
		require.NoError(t, err)
		require.True(t, isFlat(&flat))
		require.Equal(t, ofAny(body, flat), Of(body, flat), flat)

		outer := struct {
			order
			Note string `json:"note,omitzero"`
		}{order: flat}
		body, err = json.Marshal(outer)
		require.NoError(t, err)
		require.True(t, isFlat(outer))
		require.Equal(t, ofAny(body, outer), Of(body, outer), outer)
	}

	for _, other := range []any{card{"1234", "999"}, struct{ Token string }{"x"}, struct{ *order }{}, struct{ card }{}, nil} {
		require.False(t, isFlat(other), other)
	}
}

func TestSecretsInTheRoute(t *testing.T) {
	type reset struct {
		Token  string `json:"-" waltz:"secret"`
		Cursor string `json:"page_token" waltz:"notsecret"`
	}
	request := httptest.NewRequest("POST", "/users/7/resets/abcdefgh?token=x&api_key=y&page_token=z", nil)
	request.Pattern = "POST /users/{id}/resets/{token}"
	r := of(t, reset{})
	r.AddRoute(request, request.Pattern, NewType(reflect.TypeFor[reset]()))
	require.Equal(t, routeLock.Text("POST /users/7/resets/{token}?api_key=y&page_token=z"), r.Locks[1])
	require.Equal(t, routeLock.Text("POST /users/7/resets/abcdefgh?api_key=y&page_token=z&token=x"), r.whole[1])
	require.Equal(t, []string{"api_key"}, r.Suspects)
	require.True(t, r.Reveals("reset-abcdefgh"))
	require.False(t, r.Reveals("x"))
}
