package gateway

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/waltz-log/waltz/internal/notation"
	"github.com/waltz-log/waltz/waltz"
)

// The forms of data.
const (
	asJSON   = "json"
	asText   = "text"
	asBase64 = "base64"
	asNone   = "none"
)

// selection says which transactions a caller wants, and writes them as JSON.
type selection struct {
	headers []waltz.Header // nil: all
	key     string
	lock    *waltz.LockID
	form    string

	names *notation.Names
	own   KindNames
	named map[waltz.Header]string // by the caller, so these have their names even if the log does not tell them

	// Neighbours mostly have the same stamp, time and header. So their JSON is kept.
	last struct {
		stamp  waltz.Stamp
		time   time.Time
		header waltz.Header
		json   []byte
	}
}

func (g *gateway) selection(c *call) (s *selection, err error) {
	s = &selection{names: g.names, own: g.o.Kinds, named: map[waltz.Header]string{}, key: c.query.Get("key")}
	if s.form, err = c.oneOf("data", asJSON, asText, asBase64, asNone); err != nil {
		return nil, err
	}
	if len(c.query["kind"]) > kindsMax {
		return nil, invalid("%d kinds are asked for: want at most %d", len(c.query["kind"]), kindsMax)
	}
	for _, text := range c.query["kind"] {
		h, name, err := notation.Kind(text)
		if err != nil {
			return nil, invalid("kind %v", err)
		}
		if own, ok := g.o.Kinds.headers[name]; ok {
			h = own
		}
		if s.headers = append(s.headers, h); name != "" {
			s.named[h] = name
		}
	}
	if c.query.Has("key") && s.key == "" {
		return nil, invalid("key is empty: give a business key, or leave the parameter out")
	}
	if c.query.Has("lock") {
		lock, err := notation.Lock(c.query.Get("lock"))
		if err != nil {
			return nil, invalid("lock %v", err)
		}
		s.lock = &lock
	}
	return s, nil
}

// kindsMax is the number of kinds in one filter.
const kindsMax = 100

func (s *selection) filters() bool { return s.headers != nil || s.key != "" || s.lock != nil }

func (s *selection) wants(tx *waltz.Committed) bool {
	return (s.headers == nil || slices.Contains(s.headers, tx.Header)) && (s.key == "" || s.key == tx.Key) && (s.lock == nil || tx.Took(*s.lock))
}

// appendTransaction appends a transaction as one line of JSON.
func (s *selection) appendTransaction(ctx context.Context, b []byte, tx *waltz.Committed) []byte {
	if l := &s.last; l.json == nil || l.stamp != tx.Stamp || l.header != tx.Header || !l.time.Equal(tx.Time) {
		l.stamp, l.time, l.header, l.json = tx.Stamp, tx.Time, tx.Header, s.appendLabels(ctx, l.json[:0], tx)
	}
	b = append(appendNumber(b, `{"transaction_id":`, tx.ID), s.last.json...)
	if tx.Key != "" {
		b = appendText(b, `,"key":`, tx.Key)
	}
	b = appendNumber(b, `,"data_bytes":`, tx.DataLen)
	return append(appendData(b, tx.Data, s.form), '}')
}

func (s *selection) appendLabels(ctx context.Context, b []byte, tx *waltz.Committed) []byte {
	b = appendNumber(b, `,"stamp":"`, tx.Stamp)
	b = tx.Time.AppendFormat(append(b, `","time":"`...), time.RFC3339Nano)
	b = appendNumber(b, `","header":`, tx.Header)
	name := cmp.Or(s.named[tx.Header], s.own.names[tx.Header])
	if name == "" {
		name, _ = s.names.Of(ctx, tx.Header) // the log can be read without its metadata
	}
	if name != "" {
		b = appendText(b, `,"kind":`, name)
	}
	return b
}

// appendData appends the fields for data, in the wanted form or the nearest one that loses nothing.
func appendData(b, data []byte, form string) []byte {
	if form == asNone {
		return b
	}
	if form == asJSON && plainJSON(data) {
		return append(append(b, `,"data":`...), data...)
	}
	if form == asJSON && jsontext.Value(data).IsValid(jsontext.AllowDuplicateNames(true)) {
		with, s := appendCompact(append(b, `,"data":`...), data)
		if !s.extreme {
			if b = with; !s.rounded {
				return b
			}
		}
	}
	if form != asBase64 && utf8.Valid(data) {
		return appendText(b, `,"data_text":`, data)
	}
	return append(base64.StdEncoding.AppendEncode(append(b, `,"data_base64":"`...), data), '"')
}

func appendNumber[N ~int | ~int32 | ~int64](b []byte, before string, n N) []byte {
	return strconv.AppendInt(append(b, before...), int64(n), 10)
}

func appendText[T string | []byte](b []byte, before string, text T) []byte {
	b, _ = jsontext.AppendQuote(append(b, before...), text) // it replaces what is not UTF-8
	return b
}

// appendMark begins an object with a partition and its high-water mark.
func appendMark(b []byte, p waltz.Partition, mark waltz.ID) []byte {
	return appendNumber(appendNumber(b, `{"partition":`, p), `,"high_water_mark":`, mark)
}
