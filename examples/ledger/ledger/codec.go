package ledger

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/waltz-log/waltz/applier"
)

// Codec writes and reads entries as JSON. It refuses entries that are not valid.
//
// This package has its own code for the usual form of an entry, which is six times as fast
// as encoding/json. Codec leaves everything else to encoding/json: escapes, spaces, and
// fields of a later version. The result is the same.
type Codec struct{}

// Encode writes e.
func (Codec) Encode(e Entry) ([]byte, error) {
	if err := e.validate(); err != nil {
		return nil, err
	}
	w := objectWriter{buf: make([]byte, 0, 160+96*len(e.Postings))}
	w.entry(&e)
	if w.unusual {
		return json.Marshal(e)
	}
	return w.buf, nil
}

func unmarshalStrictly(data []byte, to any) error {
	if err := json.Unmarshal(data, to); err != nil {
		return err
	}

	// The data is valid, so only an unknown field can make this fail.
	strict := json.NewDecoder(bytes.NewReader(data))
	strict.DisallowUnknownFields()
	if err := strict.Decode(new(Entry)); err != nil {
		return fmt.Errorf("%w: %w", applier.ErrOutdated, err)
	}
	return nil
}

// Decode reads data into e. It refuses an entry with a field of a later version, so that the view waits for that version.
func (Codec) Decode(data []byte, e *Entry) error {
	*e = Entry{}
	r := objectReader{rest: data}
	if r.entry(e); r.unusual || len(r.rest) > 0 {
		*e = Entry{}
		if err := unmarshalStrictly(data, e); err != nil {
			return fmt.Errorf("%w: %w", errMalformed, err)
		}
	}
	return e.validate()
}

// objectWriter appends JSON objects as encoding/json writes them.
type objectWriter struct {
	buf     []byte
	fields  bool // the object has a field already
	unusual bool // a text needs escapes
}

func (w *objectWriter) open() { w.buf, w.fields = append(w.buf, '{'), false }
func (w *objectWriter) end()  { w.buf, w.fields = append(w.buf, '}'), true }

func (w *objectWriter) name(name string) {
	if w.fields {
		w.buf = append(w.buf, ',')
	}
	w.fields = true
	w.buf = append(append(append(w.buf, '"'), name...), '"', ':')
}

func (w *objectWriter) text(name, s string) {
	w.name(name)
	w.buf = append(append(append(w.buf, '"'), s...), '"')
	w.unusual = w.unusual || !plain(s)
}

func (w *objectWriter) number(name string, n int64) {
	w.name(name)
	w.buf = strconv.AppendInt(w.buf, n, 10)
}

func (w *objectWriter) textIf(name, s string) {
	if s != "" {
		w.text(name, s)
	}
}

func (w *objectWriter) numberIf(name string, n int64) {
	if n != 0 {
		w.number(name, n)
	}
}

func (w *objectWriter) entry(e *Entry) {
	w.open()
	w.text("kind", string(e.Kind))
	w.textIf("type", e.Type)
	w.text("booked_on", string(e.BookedOn))
	w.numberIf("amount_minor", e.AmountMinor)
	w.numberIf("from", int64(e.From))
	w.numberIf("to", int64(e.To))
	if e.AllowOverdraft {
		w.name("allow_overdraft")
		w.buf = append(w.buf, "true"...)
	}
	w.name("postings")
	w.postings(e.Postings)
	w.numberIf("account", int64(e.Account))
	w.textIf("currency", e.Currency)
	if e.Origin != nil {
		w.name("origin")
		w.open()
		w.number("partition", int64(e.Origin.Partition))
		w.number("id", int64(e.Origin.ID))
		w.end()
	}
	w.textIf("reason", e.Reason)
	w.end()
}

func (w *objectWriter) postings(all []Posting) {
	w.buf = append(w.buf, '[')
	for i, p := range all {
		if i > 0 {
			w.buf = append(w.buf, ',')
		}
		w.open()
		w.number("account", int64(p.Account))
		w.text("currency", p.Currency)
		w.text("side", string(p.Side))
		w.number("amount_minor", p.AmountMinor)
		w.end()
	}
	w.buf = append(w.buf, ']')
}

// plain reports whether s needs no escapes in JSON.
func plain[T string | []byte](s T) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			return false
		}
	}
	return true
}
