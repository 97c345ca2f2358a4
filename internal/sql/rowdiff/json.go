package rowdiff

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// SameJSON reports whether two texts are JSON with the same value. Databases write JSON in their own forms, so
// spaces, escapes and the order of members don't count. sameNumber compares two numbers.
func SameJSON(a, b string, sameNumber func(a, b json.Number) bool) bool {
	x, okX := decodeJSON(a)
	y, okY := decodeJSON(b)
	return okX && okY && sameValue(x, y, sameNumber)
}

func decodeJSON(text string) (value any, ok bool) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	err := d.Decode(&value)
	return value, err == nil && strings.TrimSpace(text[d.InputOffset():]) == ""
}

func sameValue(a, b any, sameNumber func(a, b json.Number) bool) bool {
	same := func(x, y any) bool { return sameValue(x, y, sameNumber) }
	switch a := a.(type) {
	case map[string]any:
		b, is := b.(map[string]any)
		return is && maps.EqualFunc(a, b, same)
	case []any:
		b, is := b.([]any)
		return is && slices.EqualFunc(a, b, same)
	case json.Number:
		b, is := b.(json.Number)
		return is && sameNumber(a, b)
	}
	return a == b
}

// NormalJSON returns JSON without spaces, with sorted members, and with the numbers as number writes them. Any other
// text stays as it is.
func NormalJSON(text string, number func(string) string) string {
	value, ok := decodeJSON(text)
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if !ok || encoder.Encode(withNumbers(value, number)) != nil {
		return text
	}
	return strings.TrimSuffix(out.String(), "\n")
}

func withNumbers(value any, number func(string) string) any {
	switch v := value.(type) {
	case json.Number:
		return json.Number(number(string(v)))
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i], number)
		}
	case map[string]any:
		for name := range v {
			v[name] = withNumbers(v[name], number)
		}
	}
	return value
}
