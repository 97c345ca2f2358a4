package compat

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// orderDescriptors takes the name of the state 1.
const orderDescriptors = `file {
  name: "shop.proto" package: "shop" syntax: "proto3"
  enum_type { name: "State" value { name: "OPEN" number: 0 } value { name: %q number: 1 } }
  message_type { name: "Order" field { name: "state" number: 1 label: LABEL_OPTIONAL type: TYPE_ENUM type_name: ".shop.State" } }
}`

// orderInState1 is an order in the wire format.
const orderInState1 = "\x08\x01"

const protobufSink = `sink: orders
source: { log: %q, headers: [ordered], protobuf: { descriptors: %[3]q, message: shop.Order } }
target: %[2]q
views: [{ table: states, key: { state: d.state }, count: n }]
`

// protobufSinkFile writes a sink file whose descriptors give the state 1 a name.
func (f *fixture) protobufSinkFile(db, state string) string {
	var set descriptorpb.FileDescriptorSet
	require.NoError(f.t, prototext.Unmarshal(fmt.Appendf(nil, orderDescriptors, state), &set))
	encoded, err := proto.Marshal(&set)
	require.NoError(f.t, err)

	descriptors := filepath.Join(f.t.TempDir(), "shop.binpb")
	require.NoError(f.t, os.WriteFile(descriptors, encoded, 0o600))
	return f.sinkFile(protobufSink, db, descriptors)
}

// A sink has read the name of an enum value from its descriptors.
func writeProtobuf(f *fixture) {
	f.serveLog()
	f.append("ordered", orderInState1)
	f.waltz("sink", "rebuild", f.protobufSinkFile(f.database("tables"), "PAID"))
}

func openProtobuf(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	f.append("ordered", orderInState1)
	f.refuses("PAID", "sink", "rebuild", f.protobufSinkFile(db, "SETTLED"))

	f.waltz("sink", "rebuild", f.protobufSinkFile(db, "PAID"))
	requireRows(f.t, db, "SELECT state, n FROM states", "PAID|2")
}
