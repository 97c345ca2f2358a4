package keyset

import (
	"encoding/json"
	"math"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// appendJSON appends a value in the form that its type has on every database.
func (o Origin) appendJSON(to []byte, v value) []byte {
	switch {
	case v.kind == nullValue, v.kind == bytesValue:
	case o.Array:
		return o.appendArray(to, v.text)
	case o.Type == Decimal && o.Scale != 0:
		return appendString(to, o.decimal(v))
	case o.Name == "float4":
		if x, err := strconv.ParseFloat(v.text, 64); err == nil && math.Abs(x) <= math.MaxFloat32 {
			v.text = strconv.FormatFloat(x, 'g', -1, 32)
		}
	case o.Name == "inet":
		if p, err := netip.ParsePrefix(v.text); err == nil && p.IsSingleIP() {
			v.text, _, _ = strings.Cut(v.text, "/")
		}
	}
	return v.appendJSON(to, o.Type)
}

// decimal writes a number with the zeros of the scale, and no others, at its end.
func (o Origin) decimal(v value) string {
	if x, is := v.argument().(float64); is {
		v.text, _ = o.meant(x)
	}
	if strings.Trim(v.text, "-.0123456789") != "" { // such as NaN
		return v.text
	}
	whole, fraction, _ := strings.Cut(v.text, ".")
	fraction = strings.TrimRight(fraction, "0")
	if whole == "-0" && fraction == "" {
		whole = "0"
	}
	fraction += strings.Repeat("0", max(0, o.Scale-len(fraction)))
	return strings.TrimSuffix(whole+"."+fraction, ".")
}

// meant returns the decimal that a float stands for, and how far from it such floats can be. It drops only
// rounding errors, so a wrong scale cuts no digits.
func (o Origin) meant(x float64) (text string, tolerance float64) {
	const errorDigits = 4 // so many digits after the scale, a difference is a rounding error
	digits := sqltable.FloatDigits
	if x != 0 && !math.IsInf(x, 0) {
		digits = max(0, digits-1-int(math.Floor(math.Log10(math.Abs(x)))))
	}
	if fewer := o.Scale + errorDigits; o.Scale > 0 && fewer < digits && strings.HasSuffix(strconv.FormatFloat(x, 'f', fewer, 64), "0000") {
		digits = fewer
	}
	return strconv.FormatFloat(x, 'f', digits, 64), math.Pow10(-digits) / 2
}

var (
	arrayBounds = regexp.MustCompile(`^\[[^=]*=`)
	arrayToken  = regexp.MustCompile(`(?s)[{},]|"(?:[^"\\]|\\.)*"|[^{},]+`)
	unescape    = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
)

// appendArray appends an array of PostgreSQL, such as {a,"b c",NULL}. Any other text becomes a string.
func (o Origin) appendArray(to []byte, text string) []byte {
	words := map[string]string{"{": "[", "}": "]", ",": ",", "NULL": "null"}
	if o.Type == Bool {
		words["t"] = "true"
		words["f"] = "false"
	}
	o.Array = false
	var array []byte
	for _, token := range arrayToken.FindAllString(arrayBounds.ReplaceAllString(text, ""), -1) {
		element := value{textValue, unescape.Replace(strings.TrimSuffix(strings.TrimPrefix(token, `"`), `"`))}
		switch {
		case words[token] != "":
			array = append(array, words[token]...)
		case o.Type == Decimal: // every database has the source's digits
			array = element.appendJSON(array, Decimal)
		default:
			array = o.appendJSON(array, element)
		}
	}
	if o.Name == "box" || !json.Valid(array) { // boxes have another separator
		return appendString(to, text)
	}
	return append(to, array...)
}
