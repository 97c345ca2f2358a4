package rowfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// exportedRow matches the beginning of what Export writes.
var exportedRow = regexp.MustCompile(`^\{\s*"partition":\s*\d+,\s*"transaction_id":\s*\d+,\s*"header":`)

// Export appends a transaction as one line of JSON. kind is the name of its header, or "".
//
//	{"partition":0,"transaction_id":7,"header":1704846277,"kind":"ordered","time":"…","key":"k","data":{"Item":17}}
//
// The line has the exact bytes of key and data, and no control character. If these can't be had
// otherwise, it has key_base64 or data_base64 in their place.
func Export(b []byte, c *waltz.Committed, kind string, isVoid bool) []byte {
	b = strconv.AppendInt(append(b, `{"partition":`...), int64(c.Partition), 10)
	b = strconv.AppendInt(append(b, `,"transaction_id":`...), int64(c.ID), 10)
	b = strconv.AppendInt(append(b, `,"header":`...), int64(c.Header), 10)
	if kind != "" {
		b = appendText(append(b, `,"kind":`...), kind)
	}
	b = append(c.Time.AppendFormat(append(b, `,"time":"`...), time.RFC3339Nano), '"')
	switch key := []byte(c.Key); {
	case !printable(key):
		b = appendBase64(append(b, `,"key_base64":`...), key)
	case c.Key != "":
		b = appendText(append(b, `,"key":`...), c.Key)
	}
	if data := jsontext.Value(c.Data); printable(data) && len(bytes.TrimSpace(data)) == len(data) && data.IsValid() {
		b = append(append(b, `,"data":`...), data...)
	} else {
		b = appendBase64(append(b, `,"data_base64":`...), data)
	}
	if isVoid {
		b = append(b, `,"void":true`...)
	}
	return append(b, "}\n"...)
}

func printable(text []byte) bool {
	return utf8.Valid(text) && !bytes.ContainsFunc(text, unicode.IsControl)
}

// appendText appends a JSON string. The text must be valid UTF-8.
func appendText(b []byte, text string) []byte {
	b, _ = jsontext.AppendQuote(b, text) // it fails only for invalid UTF-8
	return b
}

func appendBase64(b, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}

// exported is a line that Export has written. The log gives it a new ID and a new time.
type exported struct {
	Partition  waltz.Partition `json:"partition"`
	Header     waltz.Header    `json:"header"`
	Kind       string          `json:"kind"`
	Key        string          `json:"key"`
	KeyBase64  []byte          `json:"key_base64"`
	Data       jsontext.Value  `json:"data"`
	DataBase64 *[]byte         `json:"data_base64"`
	Void       bool            `json:"void"`
}

// readExported replaces a row whose data is a line of Export by the transaction in that line.
func readExported(row *Row) error {
	var e exported
	if err := json.Unmarshal(row.Data, &e); err != nil {
		return errors.New("this is not a whole line of waltz log export: --format jsonl takes each line as it is")
	}
	switch {
	case e.Void, e.Header == txn.HeaderOf(txn.VoidKind):
		return errors.New(`a void transaction would count again under its new ID: remove the lines that end with "void":true, and those of the kind ` + txn.VoidKind)
	case (e.Data == nil) == (e.DataBase64 == nil):
		return errors.New(`want either "data" or "data_base64", as waltz log export writes them: --format jsonl takes each line as it is`)
	case e.Kind != "" && e.Header != 0 && e.Header != txn.HeaderOf(e.Kind):
		return fmt.Errorf("%d is not the header of the kind %.60q: remove one of them", e.Header, e.Kind)
	}
	row.Partition, row.Header, row.Kind, row.Key, row.Data = e.Partition, e.Header, e.Kind, e.Key, e.Data
	if e.KeyBase64 != nil {
		row.Key = string(e.KeyBase64)
	}
	if e.DataBase64 != nil {
		row.Data = *e.DataBase64
	}
	return nil
}
