// Package rowkey writes the key of a row as a string. Locks and records have that string, so it must not change.
package rowkey

import (
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// The parts of a key have a slash between them.
var (
	escape   = strings.NewReplacer("%", "%25", "/", "%2F")
	unescape = strings.NewReplacer("%25", "%", "%2F", "/")
)

// Escape writes one of several parts of a key.
func Escape(part string) string { return escape.Replace(part) }

// Unescape is the reverse of [Escape].
func Unescape(part string) string { return unescape.Replace(part) }

// usualKeyBytes lets most keys be put together on the stack.
const usualKeyBytes = 64

// Text returns the key with which cells begin. columns are those of the key.
func Text(columns []sqltable.Column, cells []schema.Value) string {
	if len(columns) == 1 {
		return cells[0].Format(&columns[0].Type)
	}
	text := make([]byte, 0, usualKeyBytes)
	for i := range columns {
		if i > 0 {
			text = append(text, '/')
		}
		if column := &columns[i].Type; column.Kind == schema.Int32 || column.Kind == schema.Int64 {
			text = strconv.AppendInt(text, cells[i].Int, 10)
		} else {
			text = append(text, escape.Replace(cells[i].Format(column))...)
		}
	}
	return string(text)
}
