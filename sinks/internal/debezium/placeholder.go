package debezium

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// PostgreSQL does not send a large value that an update has not changed. Debezium writes a
// placeholder instead, in a form that fits the type of the column.
const (
	placeholder       = "__debezium_unavailable_value"
	placeholderBase64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
	placeholderHex    = "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"
	placeholderUUID   = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" // the name-based UUID of the text
	placeholderHstore = `{"` + placeholder + `":"` + placeholder + `"}`

	// Points that no map has, as base64 of their binary form.
	placeholderGeometry  = "AQEAACDmEAAAAAAA/IPXl8EAAAD8g9eXwQ=="
	placeholderGeography = "AQEAACDmEAAADCHn/f9/ZkAYQs77/39WQA=="
)

// placeholderBytesMax is more than the JSON of any placeholder takes.
const placeholderBytesMax = 2000

// IsPlaceholder reports whether a JSON value stands for one that the source did not send.
func IsPlaceholder(raw []byte) bool {
	if len(raw) < len(placeholder) || len(raw) > placeholderBytesMax {
		return false
	}
	switch raw[0] {
	case '"':
		if bytes.IndexByte(raw, '\\') < 0 {
			return isPlaceholderText(string(raw[1 : len(raw)-1]))
		}
		var text string
		return json.Unmarshal(raw, &text) == nil && isPlaceholderText(text)
	case '[':
		var items []json.RawMessage
		return json.Unmarshal(raw, &items) == nil && isPlaceholderArray(items)
	case '{':
		var fields map[string]any
		if json.Unmarshal(raw, &fields) != nil {
			return false
		}
		wkb := fields["wkb"]
		return len(fields) == 1 && fields[placeholder] == placeholder || wkb == placeholderGeometry || wkb == placeholderGeography
	}
	return false
}

func isPlaceholderText(text string) bool {
	return text == placeholder || text == placeholderBase64 || text == placeholderHex || text == placeholderHstore
}

// isPlaceholderArray reports whether an array has the placeholder as its one item, or a number for
// each of its bytes.
func isPlaceholderArray(items []json.RawMessage) bool {
	if len(items) == 1 {
		var text string
		return json.Unmarshal(items[0], &text) == nil && (isPlaceholderText(text) || text == placeholderUUID)
	}
	if len(items) != len(placeholder) {
		return false
	}
	// The scale of encoded decimals is in the schema, but only one can give the right first number.
	scale := 0
	for scale < scalesTried && numberOf(items[0], scale) != float64(placeholder[0]) {
		scale++
	}
	for i, item := range items {
		if numberOf(item, scale) != float64(placeholder[i]) {
			return false
		}
	}
	return true
}

const scalesTried = 38

// numberOf returns the number that an item of an array has, or 0.
func numberOf(item []byte, scale int) float64 {
	text := string(item)
	switch item[0] {
	case '"':
		text, _ = Decimal(text[1:len(text)-1], scale)
	case '{':
		text, _ = VariableDecimal(item)
	}
	n, _ := strconv.ParseFloat(text, 64)
	return n
}
