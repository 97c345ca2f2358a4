package waltz

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"strings"

	"github.com/waltz-log/waltz/internal/base/jsontype"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Codec converts values of type T to transaction data and back.
type Codec[T any] interface {
	Encode(v T) ([]byte, error)
	Decode(data []byte, v *T) error
}

// JSON returns a codec that uses encoding/json. It encodes nothing that would lose data: a type with an unexported
// field, unless that has the tag `json:"-"`; a struct that has its JSON only from an embedded field, such as a
// time.Time; and a text that is not UTF-8, which gives [ErrNotUTF8]. It also refuses a type with a tag whose meaning
// has changed with Go 1.27: a name with a symbol or a combining mark, such as price€, and the options embed and format.
func JSON[T any]() Codec[T] { return jsonCodec[T]{} }

type jsonCodec[T any] struct{}

func (jsonCodec[T]) Encode(v T) ([]byte, error) {
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Interface {
		t = cmp.Or(reflect.TypeOf(v), t)
	}
	if err := shape.CheckLossless(t); err != nil {
		return nil, err
	}

	data, err := jsonv2.Marshal(v, encoding)
	if err != nil && strings.Contains(err.Error(), "invalid UTF-8") { // that error has no type
		_, err = jsonv2.Marshal(v, encoding, json.ReportErrorsWithLegacySemantics(false)) // then the error names the field
		return nil, fmt.Errorf("%w: %w", ErrNotUTF8, err)
	}
	return data, err
}

// encoding has the options of json.Marshal, without the replacement of invalid bytes. Escapes can triple the size of HTML.
var encoding = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false), jsontext.EscapeForHTML(false))

func (jsonCodec[T]) Decode(data []byte, v *T) error {
	if err := jsontype.CheckTags(reflect.TypeFor[T]()); err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

// Kind declares one kind of transaction: its header, its name for logs and errors,
// and its codec. Writers, readers, subscriptions and apply functions all use the same
// declaration.
type Kind[T any] struct {
	Header Header
	Name   string
	Codec  Codec[T] // default: JSON
}

// NewKind returns the kind with a name, whose data is JSON. The header comes from the name: it is
// between 2^30 and 2^31, and the lower 30 bits are those of the name's XXH3-64 hash. So the name must
// never get another meaning. [Client.DeclareKinds] lets tools show the name.
func NewKind[T any](name string) Kind[T] {
	return Kind[T]{Header: txn.HeaderOf(name), Name: name}
}

func (k Kind[T]) codec() Codec[T] {
	if k.Codec == nil {
		return JSON[T]()
	}
	return k.Codec
}

// Putter takes the header and data of a transaction. *[Transaction] and
// txcontext.Builder are Putters.
type Putter interface {
	Put(header Header, data []byte)
}

// Put sets Header and Data.
func (tx *Transaction) Put(header Header, data []byte) { tx.Header, tx.Data = header, data }

// Put encodes v and puts it into a transaction.
func (k Kind[T]) Put(to Putter, v T) error {
	data, err := k.codec().Encode(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", k.Name, err)
	}
	to.Put(k.Header, data)
	return nil
}

// Record is a committed transaction with its decoded value.
type Record[T any] struct {
	Committed
	Value T
}

// Decode decodes a committed transaction of this kind. It fails if the header is of
// another kind.
func (k Kind[T]) Decode(c Committed) (Record[T], error) {
	r := Record[T]{Committed: c}
	if c.Header != k.Header {
		return r, fmt.Errorf("decode partition %d transaction %d as %s: header is %d, want %d", c.Partition, c.ID, k.Name, c.Header, k.Header)
	}
	if err := k.codec().Decode(c.Data, &r.Value); err != nil {
		return r, fmt.Errorf("decode partition %d transaction %d as %s: %w", c.Partition, c.ID, k.Name, err)
	}
	return r, nil
}
