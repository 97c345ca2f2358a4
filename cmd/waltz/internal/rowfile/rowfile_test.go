package rowfile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/waltz"
)

type fourPartitions struct{}

func (fourPartitions) Partitions() int                         { return 4 }
func (fourPartitions) PartitionFor(key string) waltz.Partition { return waltz.HashPartitioner(key, 4) }

func (fourPartitions) Limits() waltz.Limits { return waltz.Limits{DataBytesMax: 1000} }

// result is what was read from a file.
type result struct {
	rows     []Row
	data     []string
	content  []uint64
	warnings []string
	err      error
}

// refusal returns why an import would append none of the rows, or nil.
func (r result) refusal() error {
	err := r.err
	for _, row := range r.rows {
		err = errors.Join(err, row.Ambiguous)
	}
	return err
}

func read(t testing.TB, text string, o Options) result {
	t.Helper()
	return readFile(t, "-", strings.NewReader(text), o)
}

func readFile(t testing.TB, name string, stdin io.Reader, o Options) (r result) {
	t.Helper()
	f, err := Open(t.Context(), name, stdin)
	require.NoError(t, err)
	defer f.Close()
	for row, err := range f.Rows(o, fourPartitions{}, func(text string) { r.warnings = append(r.warnings, text) }) {
		if r.err = errors.Join(r.err, err); err == nil {
			r.rows, r.data, r.content = append(r.rows, *row), append(r.data, string(row.Data)), append(r.content, row.Content)
		}
	}
	return r
}

func packed(t *testing.T, text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write([]byte(text))
	require.NoError(t, errors.Join(err, w.Close()))
	return b.String()
}

// saved returns a text as editors save it.
func saved(t *testing.T, text string) map[string]string {
	wide, err := utf.UTF16(utf.LittleEndian, utf.UseBOM).NewEncoder().String(text)
	require.NoError(t, err)
	return map[string]string{
		"byte order mark": "\ufeff" + text, "UTF-16": wide, "gzip": packed(t, wide),
		"CR LF":            strings.ReplaceAll(text, "\n", "\r\n"),
		"no last line end": strings.TrimSuffix(text, "\n"), "empty lines": "\n" + strings.ReplaceAll(text, "\n", "\n \n\n"),
	}
}

func TestJSONLinesAsEditorsSaveThem(t *testing.T) {
	const text = "{\"a\": 1.50,\"b\":\"Köln\"}\n{\"a\":12345678901234567890123}\n"
	want := read(t, text, Options{})
	require.Equal(t, strings.Split(strings.TrimSpace(text), "\n"), want.data)
	for name, text := range saved(t, text) {
		got := read(t, text, Options{})
		require.NoError(t, got.err, name)
		require.Equal(t, want.data, got.data, name)
		require.Equal(t, want.content, got.content, name)
	}
}

func TestCSVAsSpreadsheetsSaveIt(t *testing.T) {
	const text = "id,city,paid,sum\n007,\"Köln, \"\"Dom\"\"\",true,1.50\n8,,FALSE,\n"
	const plain = "\n007;\"Köln, \"\"Dom\"\"\";true;1.50\n8;;FALSE;\n"
	want := read(t, text, Options{})
	require.Equal(t, []string{`{"id":"007","city":"Köln, \"Dom\"","paid":true,"sum":"1.50"}`, `{"id":"8","city":null,"paid":false,"sum":null}`}, want.data)
	forms := saved(t, text)
	forms["semicolons"] = "id;city;paid;sum" + plain
	forms["tabs"] = strings.ReplaceAll(forms["semicolons"], ";", "\t")
	forms["named separator"] = "sep=:\n" + strings.ReplaceAll(forms["semicolons"], ";", ":")
	forms["spaces"] = strings.ReplaceAll(forms["semicolons"], ";", "; ")
	forms["a separator after the header"] = strings.Replace(forms["semicolons"], "\n", ";\n", 1)
	forms["UTF-16 with tabs"] = saved(t, strings.ReplaceAll(forms["tabs"], "\n", "\r\n"))["UTF-16"]
	forms["empty rows"] = strings.ReplaceAll(text, "\n", "\n,,,\n")
	forms["empty columns"] = ";" + strings.ReplaceAll(forms["semicolons"], "\n", ";;\n;")
	for name, text := range forms {
		got := read(t, text, Options{})
		require.NoError(t, got.refusal(), name)
		require.Equal(t, want.data, got.data, name)
		require.Equal(t, want.content, got.content, name)
	}
	got := read(t, "Exported,today\nSUM,Paid,City,ID\n1.50,true,\"Köln, \"\"Dom\"\"\",007\n,FALSE,,8", Options{Columns: columns(t, "id,city,paid,sum")})
	require.NoError(t, got.err)
	require.Equal(t, want.data, got.data)
	require.Equal(t, want.content, got.content)
	require.Equal(t, []string{`line 1, "Exported,today", lacks one of --columns: the rows above the first one that has them all are left out`}, got.warnings)
	require.Equal(t, 4, got.rows[1].Line)
}

func TestOtherFormsAreRefusedWithTheirCause(t *testing.T) {
	for _, text := range []string{"id,city\r\n1,Köln\r\n", "{\"city\":\"Porto\"}\r\n{\"city\":\"Köln\"}\r\n"} {
		encoded := func(e encoding.Encoding) string {
			saved, err := e.NewEncoder().String(text)
			require.NoError(t, err)
			return saved
		}
		for form, want := range map[string]string{
			encoded(charmap.Windows1252):                           "line 2: this is not UTF-8",
			encoded(utf.UTF16(utf.LittleEndian, utf.IgnoreBOM)):    "line 1: this line has a NUL",
			encoded(utf.UTF16(utf.BigEndian, utf.IgnoreBOM)):       "line 1: this line has a NUL",
			encoded(utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)): "line 1: this line has a NUL",
			strings.ReplaceAll(text, "ö", "\x00"):                  "line 2: this line has a NUL",
			strings.ReplaceAll(text, "\n", ""):                     "the first row ends with a lone CR",
			strings.Repeat("\ufeff"+text, 2):                       "line 3: this line begins with a further byte order mark",
		} {
			for _, growing := range []bool{false, true} {
				require.ErrorContains(t, read(t, form, Options{Growing: growing}).err, want, "%q", form)
			}
		}
	}
}

func columns(t *testing.T, list string) []Column {
	all, err := ParseColumns(strings.Split(list, ","))
	require.NoError(t, err)
	return all
}

func TestCellsBecomeJSON(t *testing.T) {
	for _, tc := range []struct {
		kind, cell string
		comma      bool
		want       string
	}{
		{Number, "1.50", false, "1.50"},
		{Number, " +007 ", false, "7"},
		{Number, "-.5", false, "-0.5"},
		{Number, "1.2E+07", false, "1.2E+07"},
		{Number, "1,234.5", false, "1234.5"},
		{Number, "1.234,5", true, "1234.5"},
		{Number, "1\u00a0234,50", true, "1234.50"},
		{Number, " ", false, "null"},
		{Number, "1,234", false, "may be a point"},
		{Number, "4,95", false, "--decimal-comma"},
		{Number, "4.95", true, "is not a number"},
		{Number, "-", false, "is not a number"},
		{Boolean, "Yes", false, "true"},
		{Boolean, "0", false, "false"},
		{Boolean, "2", false, "is not a boolean"},
		{Text, "true", false, `"true"`},
		{Text, " a\nb\x1b ", false, `" a\nb\u001b "`},
	} {
		got := read(t, "a;b\n\""+tc.cell+"\";x\n", Options{Columns: []Column{{"a", tc.kind}}, DecimalComma: tc.comma})
		if got.err != nil {
			require.ErrorContains(t, got.err, tc.want, tc)
			continue
		}
		require.Equal(t, []string{`{"a":` + tc.want + `,"b":"x"}`}, got.data)
	}
	got := read(t, "a;b\n4,95;x\n5,95;y\n", Options{})
	require.Len(t, got.warnings, 1)
	require.Contains(t, got.warnings[0], `line 2: column "a" has "4,95", which a sink can't read as a number`)
	got = read(t, "id,name\n1,ada\n1E2,7\nTotal,bob\n", Options{})
	require.Empty(t, read(t, "id,name\nx,ada\n1,7\ny,bob\n", Options{}).warnings)
	require.Len(t, got.warnings, 1)
	require.Contains(t, got.warnings[0], `line 4: column "id" has "Total"`)
	require.Equal(t, []string{`{"name":"ada"}`, `{"name":"bob"}`}, read(t, "name\nada\nbob\n", Options{}).data)
	require.Equal(t, []string{`{"column_1":"0","a":"x","b":"y"}`}, read(t, ",a,b\n0,x,y\n", Options{}).data)
}

func TestKindKeyAndPartitionComeFromFields(t *testing.T) {
	got := read(t, `{"t":"paid","in":{"id":17,"p":3}}`+"\n"+`{"in.id":"k\u00f6","t":10,"in":{"p":"1"}}`+"\n"+`{"t":"paid","in":{"p":0}}`,
		Options{KindField: "t", KeyField: "in.id", PartitionField: "in.p"})
	require.NoError(t, got.err)
	var all []string
	for _, r := range got.rows {
		all = append(all, fmt.Sprintf("%d %s %s %d", r.Header, r.Kind, r.Key, r.Partition))
	}
	paid := waltz.NewKind[int]("paid").Header
	require.Equal(t, []string{fmt.Sprint(paid, " paid 17 3"), "10  kö 1", fmt.Sprint(paid, " paid  0")}, all)

	got = read(t, "Customer,n\nada,1\nbob,2\n", Options{Kind: "paid", KeyField: "N", PartitionBy: "customer"})
	require.NoError(t, got.err)
	require.Equal(t, []any{paid, "2", waltz.HashPartitioner("bob", 4)}, []any{got.rows[1].Header, got.rows[1].Key, got.rows[1].Partition})
}

func TestMistakesNameTheirLineAndCause(t *testing.T) {
	whole := packed(t, strings.Repeat("{}\n", 100))
	for _, tc := range []struct {
		text string
		o    Options
		want string
	}{
		{"{}\n\n{\"ö\":x}", Options{}, "line 3: not valid JSON in column 6"},
		{"{}\n{\"a\":1,\"a\":2}", Options{}, "line 2: not valid JSON in column 8: duplicate"},
		{"{\n\"a\":1}", Options{}, "line 1: the JSON object does not end in this line"},
		{"{}{}", Options{}, "line 1: more follows the JSON object"},
		{"[{},{}]", Options{}, "line 1: this is a JSON array"},
		{"{}\n7", Options{}, "line 2: want a JSON object"},
		{`{"a":"` + strings.Repeat("x", 1000) + `"}`, Options{}, "line 1: the data has 1008 bytes, and the log takes 1000"},
		{"{}\n" + strings.Repeat("x", 1<<20), Options{}, "line 2 has more than 6096 bytes"},
		{`{"a":1}`, Options{KindField: "b"}, `line 1: --kind-field: there is no field "b"`},
		{`{"a":1.5}`, Options{KindField: "a"}, "looks like a number"},
		{`{"a":1}`, Options{KeyField: "b"}, `--key-field: no row has a field "b"`},
		{`{"a":[]}`, Options{KeyField: "a"}, "is not a single value"},
		{`{"a":"` + strings.Repeat("x", 256) + `"}`, Options{KeyField: "a"}, "the key has 256 bytes"},
		{`{"a":4}`, Options{PartitionField: "a"}, "there is no partition 4"},
		{`{"a":null}`, Options{PartitionBy: "a"}, `the field "a" is empty`},
		{`{}`, Options{Separator: ';'}, "are for CSV"},
		{whole[:len(whole)-4], Options{}, "the compressed file is cut off"},
		{"PK\x03\x04...", Options{}, "save the sheet as CSV"},
		{"a,b\n1,2\n1,2,3\n1,2", Options{}, `line 3: want 2 cells with "," between them, as in the header, not 3`},
		{"a,b\n1,2\n1", Options{}, "line 3: want 2 cells"},
		{"a,,b\n1,2,3", Options{}, "line 2: column 2 has a value, but no name"},
		{"a,b\n1,2\na,b", Options{}, "line 3: this is the header again"},
		{"a,b\n1,5\" disk", Options{}, "line 2: a quote is inside a cell"},
		{"a,b\n1,\"x\n2,y", Options{}, "line 2: a quote is not closed"},
		{"a,b\n1,\"x\n" + strings.Repeat("2,y\n", 1<<18), Options{}, "line 2: the row has more than 6096 bytes"},
		{"a,b\ntrue,1\nmaybe,2", Options{}, `line 3: column "a": "maybe" is not true or false`},
		{"a,a\n1,2", Options{}, `two columns have the name "a"`},
		{"ada,17\nbob,18", Options{}, `line 1: "17" is not the name of a column`},
		{"a,b;c\n1,2;3", Options{}, "name it with --separator"},
		{"a,b\n1,2", Options{KeyField: "c"}, `there is no column "c": the header has ["a" "b"]`},
		{"a,b\n1,2", Options{Columns: []Column{{Name: "c"}}}, `none of the first 200 rows has all these names. The first row is "a,b"`},
		{"a,b\n1,2", Options{Columns: []Column{{Name: "c"}}, HeaderLine: 1}, `there is no column "c": the header has ["a" "b"]`},
		{"Sales\n\na,b\n1,2", Options{HeaderLine: 2}, "--header-line: line 2 is not a header"},
		{"\"net\nkg\";id\n1;2", Options{}, `If "," is not the separator, give --separator`},
	} {
		require.ErrorContains(t, read(t, tc.text, tc.o).err, tc.want, "%.60q", tc.text)
	}
}

func TestWhatIsExportedIsReadBackExactly(t *testing.T) {
	texts := rapid.OneOf(
		rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 40), func(b []byte) string { return string(b) }),
		rapid.SampledFrom([]string{"", "null", `"text"`, ` {}`, "{\n}", `{"a": 1.50, "b":"\u00f6<"}`, "\"\u009b2J\"", `{"a":1,"a":2}`, "Köln"}),
	)
	rapid.Check(t, func(r *rapid.T) {
		c := waltz.Committed{Partition: 3, Header: -7, Time: time.Unix(1, 0).UTC(), Key: texts.Draw(r, "key"), Data: []byte(texts.Draw(r, "data"))}
		kind := rapid.SampledFrom([]string{"", "paid"}).Draw(r, "kind")
		if kind != "" {
			c.Header = waltz.NewKind[int](kind).Header
		}
		line := string(Export(nil, &c, kind, false))
		require.False(r, strings.ContainsFunc(line[:len(line)-1], unicode.IsControl))
		got := read(t, line, Options{})
		require.NoError(r, got.err)
		row := got.rows[0]
		require.Equal(r, []any{c.Partition, c.Header, kind, c.Key, string(c.Data)}, []any{row.Partition, row.Header, row.Kind, row.Key, got.data[0]})
	})
}

func FuzzRows(f *testing.F) {
	for _, text := range []string{"{\"a\":{\"b\":1}}\n", "Title\n,a;b\n\"1\",true\n", "sep=;\na;b\n", `{"partition":0,"transaction_id":0,"header":0,"data":1}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := read(t, text, Options{})
		for i, row := range got.rows {
			require.Positive(t, row.Line)
			require.LessOrEqual(t, len(got.data[i]), 1000)
		}
	})
}
