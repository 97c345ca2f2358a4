package gateway

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// The forms of data.
const (
	asJSON   = "json"
	asText   = "text"
	asBase64 = "base64"
	asNone   = "none"
)

// appendFields appends the fields of a transaction that come before its data.
func (s *selection) appendFields(ctx context.Context, b []byte, tx *waltz.Committed, voids void.Set) []byte {
	if l := &s.last; l.json == nil || l.stamp != tx.Stamp || l.header != tx.Header || !l.time.Equal(tx.Time) {
		l.stamp, l.time, l.header, l.json = tx.Stamp, tx.Time, tx.Header, s.appendLabels(ctx, l.json[:0], tx)
	}
	b = append(appendNumber(b, `"transaction_id":`, tx.ID), s.last.json...)
	if tx.Key != "" {
		b = appendText(b, `,"key":`, tx.Key)
	}
	if r, isVoid := voids.Find(tx); isVoid {
		b = appendVoid(b, r)
	}
	return appendNumber(b, `,"data_bytes":`, tx.DataLen)
}

// appendLockHashes appends the field lock_hashes, unless the transaction has taken no lock.
func appendLockHashes(b []byte, tx *waltz.Committed) []byte {
	hashes := xslices.Map(tx.LockHashes(), func(hash uint64) string { return fmt.Sprintf(`"%016x"`, hash) })
	if len(hashes) == 0 {
		return b
	}
	return fmt.Appendf(b, `,"lock_hashes":[%s]`, strings.Join(hashes, ","))
}

func (s *selection) appendLabels(ctx context.Context, b []byte, tx *waltz.Committed) []byte {
	b = appendNumber(b, `,"stamp":"`, tx.Stamp)
	b = tx.Time.AppendFormat(append(b, `","time":"`...), time.RFC3339Nano)
	b = appendNumber(b, `","header":`, tx.Header)
	name := cmp.Or(s.named[tx.Header], s.own.names[tx.Header])
	if name == "" {
		name, _ = s.names.Of(ctx, tx) // the log can be read without its metadata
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
func appendMark(b []byte, p waltz.Partition, mark waltz.ID, stamp waltz.Stamp) []byte {
	b = appendNumber(appendNumber(b, `{"partition":`, p), `,"high_water_mark":`, mark)
	return appendStamp(b, stamp)
}

// appendStamp appends the field stamp, if the stamp is known.
func appendStamp(b []byte, stamp waltz.Stamp) []byte {
	if stamp == 0 {
		return b
	}
	return append(appendNumber(b, `,"stamp":"`, stamp), '"')
}

// appendMarks appends an object with the marks and stamps of all partitions.
func appendMarks(b []byte, partitions int, marks map[waltz.Partition]waltz.ID, stamps map[waltz.Partition]waltz.Stamp) []byte {
	b = appendNumber(b, `{"partitions":`, partitions)
	before := `,"high_water_marks":[`
	for p := range waltz.Partition(partitions) {
		if mark, known := marks[p]; known {
			b = appendNumber(b, before, mark)
		} else {
			b = append(append(b, before...), "null"...)
		}
		before = ","
	}
	before = `],"stamps":["`
	for p := range waltz.Partition(partitions) {
		b = appendNumber(b, before, stamps[p])
		before = `","`
	}
	return append(b, `"]}`...)
}
