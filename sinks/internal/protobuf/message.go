// Package protobuf lets sinks read data that is encoded with Protocol Buffers. It turns messages into
// JSON, which package expr decodes. That takes longer than a decoder of its own, but it is Google's,
// and so are the rules for every type.
package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Message is a type of message. It may be used concurrently.
type Message struct {
	descriptor protoreflect.MessageDescriptor
	types      resolver
	fields     schema.Type
}

// Load finds a message in a file with descriptors. "buf build -o FILE" and
// "protoc --include_imports -o FILE" write such files.
func Load(file, message string) (*Message, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(raw, &set); err != nil {
		return nil, fmt.Errorf("%s has no descriptors: write it with buf build -o FILE, or protoc --include_imports -o FILE", file)
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: protoc needs --include_imports", file, err)
	}
	found, _ := files.FindDescriptorByName(protoreflect.FullName(message))
	if m, is := found.(protoreflect.MessageDescriptor); is {
		return &Message{m, resolver{dynamicpb.NewTypes(files)}, record(m, "record", nil)}, nil
	}
	var all []string
	files.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Messages().Len() {
			all = append(all, string(f.Messages().Get(i).FullName()))
		}
		return true
	})
	return nil, fmt.Errorf("%s has no message %q%s", file, message, mistake.Suggestion(message, all))
}

// resolver finds the type of an Any in the descriptors, or among the well-known types.
type resolver struct{ *dynamicpb.Types }

// FindMessageByURL implements [protoregistry.MessageTypeResolver].
func (r resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if t, err := r.Types.FindMessageByURL(url); err == nil {
		return t, nil
	}
	return protoregistry.GlobalTypes.FindMessageByURL(url)
}

// JSON turns an encoded message into JSON. It has only the fields that are read, so that the others
// can't fail. The error may be an [ErrUndescribed].
func (m *Message) JSON(data []byte, reads Reads) ([]byte, error) {
	v := dynamicpb.NewMessage(m.descriptor)
	if err := proto.Unmarshal(data, v); err != nil {
		return nil, fmt.Errorf("the data is not a message %s", m.descriptor.FullName())
	}
	if err := m.check(part{m.descriptor, &m.fields, reads}, data); err != nil {
		return nil, err
	}
	keep(v, &m.fields, reads)
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, AllowPartial: true, Resolver: m.types}.Marshal(v)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // the spaces of protojson differ from build to build
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// keep clears the fields of a message that are not read.
func keep(m protoreflect.Message, t *schema.Type, reads Reads) {
	for i := range t.Fields {
		f, inner := m.Descriptor().Fields().Get(i), &t.Fields[i].Type
		switch {
		case !m.Has(f):
		case !reads(t.Name, i):
			m.Clear(f)
		case inner.Kind == schema.Record:
			keep(m.Get(f).Message(), inner, reads)
		case inner.Kind == schema.List && inner.Elem.Kind == schema.Record:
			for list, n := m.Get(f).List(), 0; n < list.Len(); n++ {
				keep(list.Get(n).Message(), inner.Elem, reads)
			}
		}
	}
}

// Encode encodes a message that is written as JSON, for tests.
func (m *Message) Encode(data []byte) ([]byte, error) {
	v := dynamicpb.NewMessage(m.descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: m.types}).Unmarshal(data, v); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(v)
}

// Type returns the fields of the message.
func (m *Message) Type() schema.Type { return m.fields }

// record returns the type of a message. around are the messages around it.
func record(m protoreflect.MessageDescriptor, name string, around []protoreflect.FullName) schema.Type {
	t := schema.Type{Kind: schema.Record, Name: name}
	around = append(slices.Clone(around), m.FullName())
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		elem := single(f, name+"."+string(f.Name()), around)
		switch {
		case f.IsMap():
			value := single(f.MapValue(), name+"."+string(f.Name()), around)
			value.Null = value.Kind == schema.JSON // such as google.protobuf.Value
			elem = schema.Type{Kind: schema.JSON, Implicit: true, Map: &schema.Map{Key: single(f.MapKey(), "", nil), Value: value}}
		case f.IsList():
			one := elem
			elem = schema.Type{Kind: schema.List, Elem: &one, Implicit: true, Wrapper: one.Wrapper}
		default:
			elem.Null, elem.Implicit = f.HasPresence(), !f.HasPresence()
		}
		if f.HasDefault() {
			elem.Default = new(defaultOf(f))
		}
		t.Fields = append(t.Fields, schema.Field{Name: string(f.Name()), Type: elem})
	}
	return t
}

// defaultOf returns the declared default of a field, as JSON would have it in quotes.
func defaultOf(f protoreflect.FieldDescriptor) string {
	switch f.Kind() {
	case protoreflect.EnumKind:
		return string(f.Enum().Values().ByNumber(f.Default().Enum()).Name())
	case protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(f.Default().Bytes())
	}
	return fmt.Sprint(f.Default().Interface())
}

func single(f protoreflect.FieldDescriptor, name string, around []protoreflect.FullName) schema.Type {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		m := f.Message()
		switch {
		case m.FullName() == "google.protobuf.Timestamp":
			return schema.Type{Kind: schema.Timestamp}
		case m.ParentFile().Path() == "google/protobuf/wrappers.proto":
			t := single(m.Fields().Get(0), name, around)
			t.Wrapper = true
			return t
		case slices.Contains(around, m.FullName()) || strings.HasPrefix(string(m.FullName()), "google.protobuf."):
			return schema.Type{Kind: schema.JSON} // it contains itself, or has a form of its own in JSON
		}
		return record(m, name, around)
	case protoreflect.EnumKind:
		t := schema.Type{Kind: schema.Text, Enum: true}
		values := f.Enum().Values()
		for i := range values.Len() {
			if v := values.Get(i); values.ByNumber(v.Number()) == v { // a value never has the name of a later alias
				t.Values = append(t.Values, string(v.Name()))
			}
		}
		return t
	case protoreflect.BoolKind:
		return schema.Type{Kind: schema.Bool}
	case protoreflect.StringKind:
		return schema.Type{Kind: schema.Text}
	case protoreflect.BytesKind:
		return schema.Type{Kind: schema.Bytes}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return schema.Type{Kind: schema.Float64}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return schema.Type{Kind: schema.Int32}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return schema.Type{Kind: schema.Int64, Unsigned: true}
	}
	return schema.Type{Kind: schema.Int64}
}
