package sinks

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const orderProto = `
name: "order.proto" package: "shop" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
enum_type: { name: "State" value: { name: "OPEN" number: 0 } value: { name: "PAID" number: 1 } }
message_type: {
  name: "Order"
  field: { name: "customer_id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
  field: { name: "state" number: 2 type: TYPE_ENUM type_name: ".shop.State" label: LABEL_OPTIONAL }
  field: { name: "at" number: 3 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
  field: { name: "lines" number: 4 type: TYPE_MESSAGE type_name: ".shop.Line" label: LABEL_REPEATED }
  field: { name: "before" number: 5 type: TYPE_MESSAGE type_name: ".shop.Order" label: LABEL_OPTIONAL }
}
message_type: {
  name: "Line"
  field: { name: "item" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
  field: { name: "quantity" number: 2 type: TYPE_UINT32 label: LABEL_OPTIONAL }
}`

const orderSink = `
sink: sold
source: { protobuf: { descriptors: order.binpb, message: shop.Order }, headers: [order] }
target: sqlite:///unused.db
views:
  - table: sold
    when: d.state == "PAID"
    each: { l: d.lines }
    key: { item: l.item }
    add: { quantity: l.quantity }
    max: { last_at: d.at }
tests:
  - name: only paid orders count
    given:
      - { data: { customer_id: 9007199254740993, state: PAID, at: 2026-03-01T10:00:00Z, lines: [{ item: pen, quantity: 2 }, { item: ink }] } }
      - { data: { state: OPEN, lines: [{ item: pen, quantity: 5 }], before: { state: PAID } } }
    expect:
      sold: [{ item: ink, quantity: 0, last_at: 2026-03-01T10:00:00Z }, { item: pen, quantity: 2 }]
`

func TestProtobuf(t *testing.T) {
	dir, file := t.TempDir(), &descriptorpb.FileDescriptorProto{}
	require.NoError(t, prototext.Unmarshal([]byte(orderProto), file))
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{protodesc.ToFileDescriptorProto(timestamppb.File_google_protobuf_timestamp_proto), file}}
	raw, err := proto.Marshal(set)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "order.binpb"), raw, 0o600))

	s, err := Parse(filepath.Join(dir, "sold.yaml"), []byte(orderSink), Options{})
	require.NoError(t, err)
	results, err := s.Test(t.Context(), TestOptions{Seed: 1})
	require.NoError(t, err)
	require.True(t, results[0].OK, results[0].Failure)

	wrong := strings.Replace(orderSink, "shop.Order", "shop.Oder", 1)
	_, err = Parse(filepath.Join(dir, "sold.yaml"), []byte(wrong), Options{})
	require.ErrorContains(t, err, `has no message "shop.Oder": did you mean "shop.Order"?`)
}

const userProto = `
name: "user.proto" package: "shop" syntax: "proto3" dependency: ["google/protobuf/wrappers.proto", "google/protobuf/any.proto"]
enum_type: { name: "Plan" value: { name: "FREE" number: 0 } }
message_type: {
  name: "User"
  field: { name: "country" number: 1 type: TYPE_MESSAGE type_name: ".google.protobuf.StringValue" label: LABEL_OPTIONAL }
  field: { name: "age" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Int64Value" label: LABEL_OPTIONAL }
  field: { name: "plan" number: 3 type: TYPE_ENUM type_name: ".shop.Plan" label: LABEL_OPTIONAL }
  field: { name: "more" number: 4 type: TYPE_MESSAGE type_name: ".google.protobuf.Any" label: LABEL_OPTIONAL }
  field: { name: "name" number: 5 type: TYPE_STRING label: LABEL_OPTIONAL }
  field: { name: "tags" number: 6 type: TYPE_STRING label: LABEL_REPEATED }
}`

func TestProtobufFollowsCEL(t *testing.T) {
	dir, file := t.TempDir(), &descriptorpb.FileDescriptorProto{}
	require.NoError(t, prototext.Unmarshal([]byte(userProto), file))
	raw, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(wrapperspb.File_google_protobuf_wrappers_proto), protodesc.ToFileDescriptorProto(anypb.File_google_protobuf_any_proto), file,
	}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "user.binpb"), raw, 0o600))
	inner := func(field protowire.Number, m proto.Message) []byte {
		raw, err := proto.Marshal(m)
		require.NoError(t, err)
		return protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), raw)
	}
	for _, c := range []struct {
		data             []byte
		expression, want string
	}{
		{inner(1, wrapperspb.String("DE")), `d.country == "DE"`, "true"},
		{inner(2, wrapperspb.Int64(41)), "d.age + 1", "42"},
		{inner(2, wrapperspb.Int64(0)), "has(d.age)", "true"},
		{nil, "d.age", "null"},
		{nil, "has(d.name) || has(d.tags) || has(d.plan)", "false"},
		{protowire.AppendVarint(protowire.AppendTag(nil, 3, protowire.VarintType), 7), "d.name", ""},
		{inner(4, &anypb.Any{TypeUrl: "types/other.Unknown"}), "d.plan", "FREE"},
		{inner(4, &anypb.Any{TypeUrl: "types/shop.User"}), `d.more.contains("shop.User")`, "true"},
	} {
		s, err := Parse(filepath.Join(dir, "s.yaml"), fmt.Appendf(nil, `
sink: s
source: { protobuf: { descriptors: user.binpb, message: shop.User }, headers: [] }
target: sqlite:///unused.db
views: [{ table: t, key: { k: 1 }, set: { x: %q } }]`, c.expression), Options{})
		require.NoError(t, err)
		require.Equal(t, c.want, cellOf(s, c.data), c.expression)
	}
}
