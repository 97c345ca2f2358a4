package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/base/shape"
)

// bodyMax limits the body of a request, in bytes.
const bodyMax = 1 << 20

// requestBody is the decoded body of an HTTP request.
type requestBody[T any] struct {
	text    []byte // one valid JSON value
	decoded *T
	used    bool // value has returned decoded
	// refusal is set if the body has an unknown field, a second value or an integer that loses digits.
	// Another release may have accepted that body, so a repeat still gets its answer.
	refusal error
	waited  time.Duration // for memory
}

// readBody reads and decodes a body, which must arrive within RequestMax.
func readBody[T any](s *Service, w http.ResponseWriter, r *http.Request, from *countedBody, ignore bool) (none requestBody[T], _ error) {
	connection := unlimitedOf(w, r)
	connection.setBodyDeadline(from.deadline)
	text, err := io.ReadAll(from)
	if errors.Is(err, admission.ErrMemory) {
		from.leave()
		s.counters.load.Note(r.Context(), "", time.Now(), true, err)
		from.discard()
		return none, err
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return none, fmt.Errorf("wait for the body of the request: %w", context.DeadlineExceeded)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		s.counters.load.Note(r.Context(), "the memory for requests", time.Now().Add(-from.waited), from.waited > stallTime, err)
		return none, err
	}
	if err != nil {
		return none, invalidBody(err)
	}
	connection.setBodyDeadline(time.Time{})

	if ignore {
		text = nil
	}
	body, err := decodeBody[T](text)
	body.waited = from.waited
	return body, err
}

// decodeBody refuses text that is not UTF-8, and strings with the character U+0000, which PostgreSQL can't store.
func decodeBody[T any](text []byte) (requestBody[T], error) {
	b := requestBody[T]{text: []byte("{}"), decoded: new(T)}
	if !utf8.Valid(text) {
		b.refusal = invalidBody(errors.New("it is not UTF-8"))
		return b, b.refusal
	}

	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(b.decoded)
	if errors.Is(err, io.EOF) && needsNoBody(reflect.TypeFor[T]()) {
		return b, nil
	}

	b.text = text[:decoder.InputOffset()]
	if err != nil {
		b.refusal = invalidBody(err)
		if json.Unmarshal(b.text, new(T)) != nil { // more is wrong than an unknown field
			return b, b.refusal
		}
	} else if len(bytes.TrimSpace(text[len(b.text):])) > 0 {
		b.refusal = invalidBody(errors.New("there is more after the first value"))
	} else if err := shape.CheckIntegers(b.text, b.decoded); err != nil {
		b.refusal = invalidBody(err)
	}

	nul := []byte(`\u0000`)
	if bytes.Contains(b.text, nul) && bytes.Contains(bytes.ReplaceAll(b.text, []byte(`\\`), nil), nul) {
		return b, invalidBody(errors.New("a text has the character U+0000"))
	}
	return b, nil
}

func invalidBody(reason error) error {
	return Invalid(fmt.Errorf("the body is not the JSON that is expected here: %w", reason))
}

// value returns a new copy of the request at each call, because an execution may change it.
func (b *requestBody[T]) value() T {
	if !b.used {
		b.used = true
		return *b.decoded
	}

	var again T
	_ = json.Unmarshal(b.text, &again) // it was read before
	return again
}

// needsNoBody reports whether all of a request is in its route. Its type may name the secrets there.
func needsNoBody(t reflect.Type) bool {
	if t.Size() == 0 || t.Kind() != reflect.Struct {
		return t.Size() == 0
	}
	for f := range t.Fields() {
		if f.Tag.Get("json") != "-" {
			return false
		}
	}
	return true
}
