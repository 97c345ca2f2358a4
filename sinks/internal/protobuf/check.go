package protobuf

import (
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// ErrUndescribed means that a value which is read is not as the descriptors say.
var ErrUndescribed = errors.New("write the descriptors again from the producer's .proto files, and start the sink")

// Reads reports whether an expression reads a field of a record.
type Reads func(record string, field int) bool

// part is a message of which some fields are read.
type part struct {
	protoreflect.MessageDescriptor
	record *schema.Type // nil if it is read as a whole, as JSON is
	reads  Reads
}

func (p part) isRead(f protoreflect.FieldDescriptor) bool {
	return p.record == nil || p.reads(p.record.Name, f.Index())
}

// inner returns the message in a field.
func (p part) inner(f protoreflect.FieldDescriptor) part {
	inner := part{MessageDescriptor: f.Message(), reads: p.reads}
	if p.record == nil {
		return inner
	}
	t := &p.record.Fields[f.Index()].Type
	if t.Kind == schema.List {
		t = t.Elem
	}
	if t.Kind == schema.Record {
		inner.record = t
	}
	return inner
}

// check returns an [ErrUndescribed] for a value that Google's decoder would drop, cut off or leave without a name.
// It looks at the bytes, because that decoder keeps no trace of those in a map.
func (m *Message) check(p part, data []byte) error {
	for len(data) > 0 {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 {
			return fmt.Errorf("the data is not a message %s", p.FullName())
		}
		_, _, tag := protowire.ConsumeTag(data)
		value := data[tag:size]
		data = data[size:]

		switch f := p.Fields().ByNumber(number); {
		case f == nil && p.record == nil && !p.ExtensionRanges().Has(number):
			return fmt.Errorf("message %s has a field %d that the descriptors lack: %w", p.FullName(), number, ErrUndescribed)
		case f != nil && p.isRead(f):
			if err := m.checkField(p, f, wire, value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *Message) checkField(p part, f protoreflect.FieldDescriptor, wire protowire.Type, value []byte) error {
	want := wireType(f.Kind())
	packed := f.IsList() && wire == protowire.BytesType && want != protowire.StartGroupType
	switch {
	case wire != want && !packed:
		return otherType(f)
	case wire == protowire.BytesType:
		value, _ = protowire.ConsumeBytes(value)
	case wire == protowire.StartGroupType:
		value, _ = protowire.ConsumeGroup(f.Number(), value)
	}

	switch {
	case want == protowire.VarintType:
		return checkVarints(f, value)
	case f.Message() == nil:
		return nil
	case f.Message().FullName() == "google.protobuf.Any":
		return m.checkAny(f, value)
	}
	return m.check(p.inner(f), value)
}

func (m *Message) checkAny(f protoreflect.FieldDescriptor, data []byte) error {
	var packed anypb.Any
	if err := proto.Unmarshal(data, &packed); err != nil || packed.TypeUrl == "" {
		return err
	}
	t, err := m.types.FindMessageByURL(packed.TypeUrl)
	if err != nil {
		return fmt.Errorf("field %s has a type of message that the descriptors lack: %w", f.FullName(), ErrUndescribed)
	}
	return m.check(part{MessageDescriptor: t.Descriptor()}, packed.Value)
}

func checkVarints(f protoreflect.FieldDescriptor, data []byte) error {
	for len(data) > 0 {
		n, size := protowire.ConsumeVarint(data)
		if size < 0 || !fits(f.Kind(), n) {
			return otherType(f)
		}
		if f.Enum() != nil && f.Enum().Values().ByNumber(protoreflect.EnumNumber(n)) == nil {
			return fmt.Errorf("field %s has a value that the enum %s lacks: %w", f.FullName(), f.Enum().FullName(), ErrUndescribed)
		}
		data = data[size:]
	}
	return nil
}

func otherType(f protoreflect.FieldDescriptor) error {
	return fmt.Errorf("field %s has another type than %s: %w", f.FullName(), f.Kind(), ErrUndescribed)
}

// fits reports whether a varint is in the range of a type.
func fits(kind protoreflect.Kind, n uint64) bool {
	switch kind {
	case protoreflect.BoolKind:
		return n <= 1
	case protoreflect.Int32Kind, protoreflect.EnumKind:
		return int64(n) == int64(int32(n))
	case protoreflect.Uint32Kind, protoreflect.Sint32Kind:
		return n <= math.MaxUint32
	}
	return true
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
