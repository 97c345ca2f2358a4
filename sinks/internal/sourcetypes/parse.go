package sourcetypes

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

var (
	errMalformed = errors.New("a value does not have the form of its type")
	errNotFinite = errors.New("a value is NaN or infinite")
	errYear      = errors.New("a value is infinite, or not in the years 1 to 9999")
)

func parserOf(kind schema.Kind) parser {
	switch kind {
	case schema.Int32, schema.Int64:
		return parseInteger
	case schema.Bool:
		return parseBool
	case schema.Bytes:
		return parseBytes
	case schema.Decimal:
		return parseDecimal
	case schema.Date:
		return parseDate
	case schema.Timestamp:
		return parseTimestamp
	}
	return parseText
}

func parseText(text []byte, t *schema.Type) (schema.Value, error) {
	if t.Length > 0 && len(text) > t.Length {
		return schema.OfText(string(text), t)
	}
	return schema.Value{Text: string(text)}, nil
}

// parsePadded reads a char(n) without the spaces at its end. They are no part of its value, and only
// PostgreSQL ignores them.
func parsePadded(text []byte, t *schema.Type) (schema.Value, error) {
	return parseText(bytes.TrimRight(text, " "), t)
}

func parseInteger(text []byte, t *schema.Type) (schema.Value, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return schema.Value{}, errMalformed
	}
	return schema.OfInt(n, t)
}

func parseBool(text []byte, _ *schema.Type) (schema.Value, error) {
	switch string(text) {
	case "t":
		return schema.Value{Int: 1}, nil
	case "f":
		return schema.Value{}, nil
	}
	return schema.Value{}, errMalformed
}

func parseBytes(text []byte, t *schema.Type) (schema.Value, error) {
	digits, isHex := bytes.CutPrefix(text, []byte(`\x`))
	value, err := hex.AppendDecode(nil, digits)
	switch {
	case !isHex || err != nil:
		return schema.Value{}, errMalformed
	case t.Length > 0 && len(value) > t.Length:
		return schema.Value{}, fmt.Errorf("the value has more than %d bytes", t.Length)
	}
	return schema.Value{Text: string(value)}, nil
}

func parseDecimal(text []byte, t *schema.Type) (schema.Value, error) {
	if bytes.ContainsAny(text, "NI") {
		return schema.Value{}, errNotFinite
	}
	return schema.ParseValue(string(text), t)
}

// parseRounded is like parseDecimal, but rounds surplus digits after the point, as PostgreSQL does.
func parseRounded(text []byte, t *schema.Type) (schema.Value, error) {
	if _, fraction, _ := bytes.Cut(text, []byte(".")); len(fraction) > t.Scale {
		if exact, ok := new(big.Rat).SetString(string(text)); ok {
			text = []byte(exact.FloatString(t.Scale))
		}
	}
	return parseDecimal(text, t)
}

// floatParser returns a parser for real or double precision. A real becomes the double that has its value.
func floatParser(single, allowInfinite bool) parser {
	bits := 64
	if single {
		bits = 32
	}
	return func(text []byte, _ *schema.Type) (schema.Value, error) {
		f, err := strconv.ParseFloat(string(text), bits)
		switch {
		case err != nil:
			return schema.Value{}, errMalformed
		case math.IsNaN(f), math.IsInf(f, 0) && !allowInfinite:
			return schema.Value{}, errNotFinite
		}
		return schema.Value{Int: int64(math.Float64bits(f))}, nil
	}
}

func parseDate(text []byte, _ *schema.Type) (schema.Value, error) {
	const secondsPerDay = 24 * 60 * 60
	day, err := time.Parse(time.DateOnly, string(text))
	if err != nil {
		return schema.Value{}, errYear
	}
	return schema.Value{Int: day.Unix() / secondsPerDay}, nil
}

// parseTimestamp reads a time in UTC. One without a zone keeps its digits.
func parseTimestamp(text []byte, _ *schema.Type) (schema.Value, error) {
	at, err := time.Parse(time.DateTime, string(bytes.TrimSuffix(text, []byte("+00"))))
	if err != nil {
		return schema.Value{}, errYear
	}
	return schema.Value{Int: at.UnixMicro()}, nil
}
