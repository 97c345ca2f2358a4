package yamlfile_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// asJSON returns what a file says, and its mistakes.
func asJSON(t testing.TB, text string) (string, *mistake.List) {
	t.Helper()
	var raw yamlfile.Raw
	l := mistake.In("f", []byte(text))
	if !yamlfile.Decode([]byte(text), &raw, nil, l) {
		return "", l
	}
	data, err := raw.JSON()
	require.NoError(t, err)
	return string(data), l
}

func encoded(t *testing.T, e encoding.Encoding, text string) string {
	text, err := e.NewEncoder().String(text)
	require.NoError(t, err)
	return text
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	for name, save := range map[string]func(string) string{
		"byte order mark": func(s string) string { return "\ufeff" + s },
		"CR LF":           func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"CR":              func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
		"UTF-16":          func(s string) string { return encoded(t, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), s) },
		"UTF-16 BE":       func(s string) string { return encoded(t, unicode.UTF16(unicode.BigEndian, unicode.UseBOM), s) },
	} {
		t.Run(name, func(t *testing.T) {
			got, l := asJSON(t, save("# one\ncity: Köln\nsql: |\n  a\n  b\n"))
			require.Empty(t, l.All())
			require.Equal(t, `{"city":"Köln","sql":"a\nb"}`, got)

			_, l = asJSON(t, save("# one\n# two\nö: !x\n"))
			require.ErrorContains(t, l.Err(), "f:3:4: ")
			require.ErrorContains(t, l.Err(), "3 | ö: !x\n")
			require.True(t, yamlfile.Empty([]byte(save("# one\n\n# two\n"))))
			require.False(t, yamlfile.Empty([]byte(save("# one\na: 1\n"))))

			secret := filepath.Join(t.TempDir(), "secret")
			require.NoError(t, os.WriteFile(secret, []byte(save("Köln\n")), 0o600))
			got, err := yamlfile.Resolve("file:" + secret)
			require.NoError(t, err)
			require.Equal(t, "Köln", got)
		})
	}
}

func TestOtherEncodingsAreRefusedWithoutTheirSecrets(t *testing.T) {
	for e, want := range map[encoding.Encoding]string{
		charmap.ISO8859_1: "this is not UTF-8",
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM): "this line has a NUL",
		utf32.UTF32(utf32.LittleEndian, utf32.UseBOM):          "this line has a NUL",
	} {
		for _, text := range []string{"# Größe\n", "comment: Größe\n", "db: postgres://jörg:QZQZ@host/db\n"} {
			saved := encoded(t, e, text)
			_, l := asJSON(t, saved)
			require.ErrorContains(t, l.Err(), "f:1:1: SINK001 "+want)
			require.NotContains(t, l.Err().Error(), "Q")
			require.False(t, yamlfile.Empty([]byte(saved)))

			secret := filepath.Join(t.TempDir(), "secret")
			require.NoError(t, os.WriteFile(secret, []byte(saved), 0o600))
			_, err := yamlfile.Resolve("file:" + secret)
			require.ErrorContains(t, err, "secret:1: "+want)
		}
	}
}

func TestAliasesStandForTheirAnchors(t *testing.T) {
	for text, want := range map[string]string{
		"a: &x unknown\nb: *x":                           `{"a":"unknown","b":"unknown"}`,
		"a: &x { k: [1, &y 2] }\nb: [*x, *y]":            `{"a":{"k":[1,2]},"b":[{"k":[1,2]},2]}`,
		"a: &x\n  k: 1\nb: *x":                           `{"a":{"k":1},"b":{"k":1}}`,
		"a: &x |\n  text\nb: *x":                         `{"a":"text","b":"text"}`,
		"a: &x 1\nb: &x 2\nc: *x":                        `{"a":1,"b":2,"c":2}`,
		"&x a: 1\nb: { *x : 2 }":                         `{"a":1,"b":{"a":2}}`,
		"a: &x { k: 1, l: 2 }\nb:\n  <<: *x\n  k: 3":     `{"a":{"k":1,"l":2},"b":{"l":2,"k":3}}`,
		"a: &x { k: 1, l: 2 }\nb: { k: 3, <<: *x }":      `{"a":{"k":1,"l":2},"b":{"k":3,"l":2}}`,
		"- &x {k: 1}\n- &y {k: 2, l: 2}\n- <<: [*x, *y]": `[{"k":1},{"k":2,"l":2},{"k":1,"l":2}]`,
		"a: d.x && d.y * 2\n'<<': 1":                     `{"a":"d.x \u0026\u0026 d.y * 2","\u003c\u003c":1}`,
		"%YAML 1.2\n---\n? a\n: 1\n...\n":                `{"a":1}`,
	} {
		got, l := asJSON(t, text)
		require.Empty(t, l.All(), text)
		require.Equal(t, want, got, text)
	}
	for text, want := range map[string]string{
		"a: *x":         "f:1:4: SINK001 this alias has no anchor",
		"a: &x [1, *x]": "f:1:11: SINK001 this alias has no anchor",
		"<<: 1":         "f:1:1: SINK001 the merge key << needs a mapping",
	} {
		_, l := asJSON(t, text)
		require.ErrorContains(t, l.Err(), want)
	}
}

// lines returns n lines. In the format, %[1]d is the line's number and %[2]d that of the line before.
func lines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\n", i+1, i)
	}
	return b.String()
}

func TestFilesPastTheLimitsAreRefused(t *testing.T) {
	var stairs strings.Builder
	for i := range 100 {
		stairs.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	for name, tc := range map[string]struct{ text, want string }{
		"brackets":     {"x: " + strings.Repeat("[", 50_000) + strings.Repeat("]", 50_000), "more than 64 levels"},
		"dashes":       {strings.Repeat("- ", 5000) + "1", "more than 64 levels"},
		"indentation":  {stairs.String(), "more than 64 levels"},
		"keys":         {lines(5000, "a%[1]d: %[2]d"), "more than 4096 keys"},
		"a long key":   {strings.Repeat("k", 2000) + ": 1", "more than 1024 bytes"},
		"values":       {"[" + strings.Repeat("1,", 100_001) + "]", "more than 200000 keys, values"},
		"size":         {strings.Repeat("# comment\n", 110_000), "more than 1 MiB"},
		"wide aliases": {"a0: &a0 x\n" + lines(40, "a%[1]d: &a%[1]d [*a%[2]d, *a%[2]d]"), "written out, the file has more than 1 MiB"},
		"deep aliases": {"a0: &a0 x\n" + lines(100, "a%[1]d: &a%[1]d [*a%[2]d]"), "written out, mappings and lists are nested"},
	} {
		_, l := asJSON(t, tc.text)
		require.ErrorContains(t, l.Err(), tc.want, name)
		require.Less(t, len(l.Err().Error()), 1000, name)
	}
	for _, text := range []string{
		strings.Repeat("[", 64) + strings.Repeat("]", 64),
		lines(5000, "- a: %[1]d\n  b:\n  - { c: [%[2]d] }"),
		lines(200, "&k%[1]d a%[1]d:\n- &v%[1]d b: %[2]d"),
	} {
		_, l := asJSON(t, text)
		require.NoError(t, l.Err())
	}
}

func TestDecimalsKeepTheirDigits(t *testing.T) {
	got, l := asJSON(t, "[1234567.89, 12345678901234567890.123456789, 1.50, 0.0000001, -0.5, +1_000.5, .5, 5., 01.5, 1.2E7]")
	require.Empty(t, l.All())
	require.Equal(t, "[1234567.89,12345678901234567890.123456789,1.50,0.0000001,-0.5,1000.5,0.5,5,1.5,1.2E7]", got)
}

func TestAShownLineHasNoControlCharacters(t *testing.T) {
	_, l := asJSON(t, "a: !x \x1b[2J")
	require.ErrorContains(t, l.Err(), "1 | a: !x  [2J")
}

func TestANoBreakSpaceIsNamed(t *testing.T) {
	for text, place := range map[string]string{
		"a:~1\nb: 2\n": "f:1:3: ", "a: 1\nb:~2\nc: 3\n": "f:2:3: ", "a: 1\nb~: 2\n": "f:2:2: ", "a:\n~~b: 2\n": "f:2:1: ",
		"a:\n  -~b\n": "f:2:4: ", "a: { b:~1 }\n": "f:1:8: ", "a:~\n  b: 1\n": "f:1:3: ", "a:\n  - b:~1\n    c: 2\n": "f:2:7: ",
	} {
		_, l := asJSON(t, strings.ReplaceAll(text, "~", "\u00a0"))
		require.ErrorContains(t, l.Err(), place, text)
		require.ErrorContains(t, l.Err(), "U+00A0", text)
	}
	for text, warnings := range map[string]int{
		"a: 1~km # b:~c\n": 0, "a: '~'\n": 0, "a: |\n  ~b:~c\n": 0, "a: b:~c\n": 0, "a: [b~c]\n": 0, "a: ~b\n": 1, "a: b~\n": 1,
	} {
		_, l := asJSON(t, strings.ReplaceAll(text, "~", "\u00a0"))
		require.NoError(t, l.Err(), text)
		require.Len(t, l.All(), warnings, text)
	}
}

func TestABlockWhoseFirstLineIsIndentedMore(t *testing.T) {
	for _, rest := range []string{"", "    view: v\n", "  - view: w\n", "sink: s\n"} {
		file := "derived:\n  - sql: |\n       SELECT a\n         FROM t\n      UNION\n       SELECT 'a'::text;\n" + rest
		_, l := asJSON(t, file)
		require.ErrorContains(t, l.Err(), "f:3:8")
		require.ErrorContains(t, l.Err(), "begin it with 6 spaces instead of 7")
		_, l = asJSON(t, strings.Replace(file, " SELECT", "SELECT", 1))
		require.NoError(t, l.Err())
	}
}
