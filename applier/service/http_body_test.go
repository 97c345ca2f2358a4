package service_test

import (
	"cmp"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

// branch decodes itself, and links each child to its parent.
type branch struct {
	Value         any
	Child, Parent *branch
}

func (b *branch) UnmarshalJSON(data []byte) error {
	type plain branch
	err := json.Unmarshal(data, (*plain)(b))
	if b.Child != nil {
		b.Child.Parent = b
	}
	return err
}

func TestALargeIntegerKeepsItsDigitsOrIsRefused(t *testing.T) {
	t.Parallel()
	type annotated struct {
		Meta  map[string]any         `json:",omitempty"`
		Parts []*struct{ Value any } `json:",omitempty"`
		Tree  *branch                `json:",omitempty"`
		Raw   json.RawMessage        `json:",omitempty"`
		ID    int64                  `json:",omitempty"`
		Size  float64                `json:",omitempty"`
	}
	table := service.NewTable[int64, struct{ Event annotated }]("annotations")
	kind := service.Apply("annotated", func(w *service.Writes, e annotated) { table.Put(w, 1, struct{ Event annotated }{e}) }, table)
	s := onSQLite(t, 1)
	r := s.start(kind)
	handler := service.Handle(r.Service, func(d *service.Decision, e annotated) error { return d.Put(e) })

	for body, stored := range map[string]string{
		`{"Meta":{"a":9007199254740992,"b":10000000000000000000,"c":"9007199254740993"}}`: "",
		`{"Meta":{"a":1},"Raw":{"order":1234567890123456789},"ID":1234567890123456789}`:   "",
		`{"Meta":{"a":0.12345678901234567891,"b":9007199254740993.5},"Size":1e2}`:         `{"Meta":{"a":0.12345678901234568,"b":9007199254740994},"Size":100}`,
		`{"Size":9007199254740993}`: `{"Size":9007199254740992}`,
	} {
		require.Regexp(t, "^200", send(handler, "POST /", body))
		require.Equal(t, []string{cmp.Or(stored, body)}, r.rows(1, "SELECT event FROM annotations"))
	}

	for body, place := range map[string]string{
		`{"Meta":{"order":9007199254740993}}`:            "/Meta/order",
		`{"meta":{"a":[1,{"b":-1234567890123456789}]}}`:  "/meta/a/1/b",
		`{"Parts":[null,{"Value":1152921504606846976}]}`: "/Parts/1/Value",
		`{"Parts":[{"Value":18446744073709551615}]}`:     "/Parts/0/Value",
		`{"Tree":{"Child":{"Value":9007199254740993}}}`:  "/Tree/Child/Value",
	} {
		remedy := place + ".*as a string.*json.RawMessage"
		require.Regexp(t, "^400.*"+remedy, send(handler, "POST /", body))
		require.Regexp(t, "^400.*"+remedy, send(handler, "POST /", body, "Idempotency-Key", place))

		_, err := service.Commit(t.Context(), s.Options, service.Correction{Kind: "annotated", JSON: []byte(body)}, kind)
		require.Regexp(t, remedy, err)
	}

	require.ErrorContains(t, r.tryPut(annotated{Meta: map[string]any{"order": int64(1234567890123456789)}}), "json.RawMessage")
}
