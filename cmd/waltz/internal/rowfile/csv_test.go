package rowfile

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"
	utf "golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Earlier releases have used encoding/csv. Their imports continue only if the rows are the same.
func TestRowsAreSplitAsByEncodingCSV(t *testing.T) {
	pieces := rapid.SliceOfN(rapid.SampledFrom([]string{"a", ",", ",", `"`, `""`, `"a"`, "\n", "\r\n", "\r", " "}), 0, 14)
	rapid.Check(t, func(r *rapid.T) {
		text, spaced := strings.Join(pieces.Draw(r, "text"), ""), rapid.Bool().Draw(r, "spaced")
		simple := csv.NewReader(strings.NewReader(text))
		simple.FieldsPerRecord, simple.TrimLeadingSpace = -1, spaced
		want, wantErr := simple.ReadAll()
		s := splitter{lineReader: lineReader{from: bufio.NewReader(strings.NewReader(text)), lineMax: 100}, separator: []byte(","), spaced: spaced, quotes: true, strict: true}
		var got [][]string
		err := s.next()
		for ; err == nil; err = s.next() {
			var cells []string
			for _, cell := range s.cells {
				cells = append(cells, withLF(cell))
			}
			got = append(got, cells)
		}
		require.Equal(r, wantErr == nil, errors.Is(err, io.EOF), "%q", text)
		empty := func(cells []string) bool { return filled(cells) == 0 }
		if wantErr == nil {
			require.True(r, slices.EqualFunc(slices.DeleteFunc(want, empty), slices.DeleteFunc(got, empty), slices.Equal), "%q", text)
		}
	})
}

func TestCellsAreKeptAndIdentitiesStay(t *testing.T) {
	got := read(t, "id,note,n\n1,\"\",\"\"\n2,,\n3,\"a\r\nb\",\n", Options{Columns: columns(t, "id,note,n:number")})
	require.Equal(t, []string{`{"id":"1","note":"","n":null}`, `{"id":"2","note":null,"n":null}`, `{"id":"3","note":"a\r\nb","n":null}`}, got.data)
	former := read(t, "id,note,n\n1,,\n2,,\n3,\"a\nb\",\n", Options{})
	require.Equal(t, former.content, got.content)
	for i, data := range former.data {
		require.Equal(t, xxh3.HashString(data), got.rows[i].Identity.Data)
	}
	const allQuoted = "\"a\",\"b\"\n\"x\",\"\"\n"
	require.Equal(t, []string{`{"a":"x","b":null}`}, read(t, allQuoted, Options{}).data)
	require.Equal(t, []string{`{"a":"x","b":""}`}, read(t, allQuoted, Options{QuotedEmpty: Text}).data)
	require.Equal(t, []string{`{"a":"x","b":null}`}, read(t, "a,b\nx,\"\"\n", Options{QuotedEmpty: Null}).data)

	row := read(t, `{"t":" paid "}`, Options{KindField: "t"}).rows[0]
	require.Equal(t, []any{"paid", txn.HeaderOf("paid"), txn.HeaderOf(" paid ")}, []any{row.Kind, row.Header, row.Identity.Header})
}

func TestQuotesMayBeData(t *testing.T) {
	const text = "id\ttitle\n1\t\"Untitled\n2\tplain\n3\tsingle 7\"\n"
	require.ErrorContains(t, read(t, text, Options{}).rows[0].Ambiguous, "lines 2 to 4")
	require.NoError(t, read(t, text, Options{Quotes: QuotesCSV}).rows[0].Ambiguous)
	require.Len(t, read(t, text, Options{Quotes: QuotesNone}).data, 3)
	require.Len(t, read(t, "a\tb\nx\t\"y\tz\nw\"\n", Options{}).warnings, 1)
	require.Equal(t, []string{`{"a":"x","b":"12\""}`}, read(t, "a\tb\nx\t12\"\n", Options{}).data)
	require.Equal(t, []string{`{"\"a":"\"x","b":"y"}`}, read(t, "\"a,b\n\"x,y\n", Options{Quotes: QuotesNone}).data)
}

func TestTheHeaderLineGivesTheSeparator(t *testing.T) {
	for text, want := range map[string]string{
		"name;city\nLee, Ana;Porto, PT\n":      `{"name":"Lee, Ana","city":"Porto, PT"}`,
		"\"name, first\";city\nLee, Ana;a|b\n": `{"name, first":"Lee, Ana","city":"a|b"}`,
		"id;\"net,\r\nin kg\"\r\n1;2\r\n":      `{"id":"1","net,\nin kg":"2"}`,
		"a 5\"\tb 7\"\nx\ty\n":                 `{"a 5\"":"x","b 7\"":"y"}`,
		"note\n\"late; refund\"\n":             `{"note":"late; refund"}`,
		",text\na,hello\n":                     `{"column_1":"a","text":"hello"}`,
	} {
		got := read(t, text, Options{})
		require.NoError(t, got.refusal(), text)
		require.Equal(t, []string{want}, got.data)
	}

	const twoKinds = "name, first\tcity\nLee, Ana\tPorto\n"
	for _, o := range []Options{{}, {HeaderLine: 1}, {Columns: columns(t, "city")}} {
		require.ErrorContains(t, read(t, twoKinds, o).err, `line 1: the separator may be ',' or '\t': name it with --separator`)
	}
	require.Equal(t, []string{`{"name, first":"Lee, Ana","city":"Porto"}`}, read(t, twoKinds, Options{Separator: '\t'}).data)

	name := filepath.Join(t.TempDir(), "names.tsv")
	require.NoError(t, os.WriteFile(name, []byte("Last, First\nLee, Ana\n"), 0o600))
	require.ErrorContains(t, readFile(t, name, nil, Options{}).err, "name it with --separator")
}

func TestATitleNeedsAFlag(t *testing.T) {
	const body = "id;kg\n1;2\n3;4\n5;6\n"
	want := read(t, body, Options{})
	for _, title := range []string{
		"Sales\n", "Sales\nMarch\n\n", "Sales;\n;\n", ";Sales;\n", "Sales, March\n", "March, 2026;;\n", "Sales;March\n", "Exported;2026-03-01\n",
		"Author;Ana\nShop;Porto\n", "Sales;;Stock\n", "Sales of \"Ana\"\n", "Paid\n",
	} {
		first, _, _ := strings.Cut(title, "\n")
		require.ErrorContains(t, read(t, title+body, Options{}).refusal(), fmt.Sprintf("If line 1, %q, is a title, give --header-line", first))
		require.Empty(t, followed(t, title+body), title)

		for _, o := range []Options{{HeaderLine: strings.Count(title, "\n") + 1}, {Columns: columns(t, "ID")}} {
			got := read(t, title+body, o)
			require.NoError(t, got.refusal(), title)
			require.Equal(t, want.content, got.content, title)
			require.Equal(t, `{"id":"1","kg":"2"}`, strings.ToLower(got.data[0]), title)
		}
	}
	require.ErrorContains(t, read(t, "KG\n"+body, Options{Columns: columns(t, "kg")}).err, `"KG", is a title`)
	require.ErrorContains(t, read(t, "Guests\n\nname\nAna\n", Options{}).refusal(), `"Guests", is a title`)
}

// followed returns the data of the rows that a follower would append.
func followed(t *testing.T, text string) (data []string) {
	f := &File{live: io.NopCloser(strings.NewReader(text))}
	for row, err := range f.Rows(Options{Growing: true}, fourPartitions{}, func(string) {}) {
		if err != nil || row.Ambiguous != nil {
			break
		}
		data = append(data, string(row.Data))
	}
	require.NoError(t, f.Close())
	return data
}

func TestOneColumnWithSeparatorsNeedsAFlag(t *testing.T) {
	const text = "Recipients\r\nsales;support\r\nbilling;legal\r\n"
	got := read(t, text, Options{})
	require.Empty(t, got.data)
	require.ErrorContains(t, got.err, "line 2 has a separator: if line 1 is the header, give --header-line 1")
	require.Equal(t, []string{`{"Recipients":"sales;support"}`, `{"Recipients":"billing;legal"}`}, read(t, text, Options{HeaderLine: 1}).data)
}

func TestUnitsNeedAFlag(t *testing.T) {
	const text = "id,kg\n,kilograms\n1,2\n"
	require.ErrorContains(t, read(t, text, Options{}).refusal(), `line 2 has "kilograms" above numbers or dates. If it has units, give --skip-rows 1`)
	got := read(t, text, Options{SkipRows: 1})
	require.NoError(t, got.refusal())
	require.Equal(t, []string{`{"id":"1","kg":"2"}`}, got.data)

	got = read(t, text, Options{HeaderLine: 1})
	require.NoError(t, got.refusal())
	require.Len(t, got.data, 2)
	require.Contains(t, got.warnings[0], "give --skip-rows 1")
}

func TestTombstonesAreSkipped(t *testing.T) {
	got := read(t, "null\n{\"a\":1}\nnull\n", Options{})
	require.NoError(t, got.err)
	require.Equal(t, []string{`{"a":1}`}, got.data)
	require.Len(t, got.warnings, 1)
}

// stalling is a pipe whose writer dies after a text.
type stalling struct {
	text string
	rows *int
	had  int // rows that were returned before the reader asked for more than the text
}

func (s *stalling) Read(p []byte) (int, error) {
	if s.text == "" {
		s.had = min(s.had, *s.rows)
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), 7)], s.text)
	s.text = s.text[n:]
	return n, nil
}

func (*stalling) Close() error { return nil }

// Wherever a writer stops, all whole rows come without waiting for more, and no other row comes.
func TestOnlyWholeRowsAreReadAtEveryCut(t *testing.T) {
	wide := utf.UTF16(utf.LittleEndian, utf.IgnoreBOM).NewEncoder().String
	for _, parts := range [][]string{
		{"\ufeffid;note\r\n", "1;Köln\r\n", "2;\"a\r\n\"\"😀\"\r\n", "3;250\r\n"},
		{"\ufeffnull\n", "{\"a\":\"😀\"}\n", "{\"a\":25}\n"},
	} {
		want := read(t, strings.Join(parts, ""), Options{}).data
		for _, encode := range []func(string) (string, error){wide, func(s string) (string, error) { return s, nil }} {
			text, ends := "", []int{}
			for _, part := range parts {
				encoded, err := encode(part)
				require.NoError(t, err)
				text += encoded
				ends = append(ends, len(text))
			}
			for cut := range len(text) + 1 {
				whole, _ := slices.BinarySearch(ends[1:], cut+1)
				rows := 0
				from := &stalling{text: text[:cut], rows: &rows, had: len(want)}
				for row, err := range (&File{live: from}).Rows(Options{Growing: true}, fourPartitions{}, func(string) {}) {
					if err == nil {
						require.Equal(t, want[rows], string(row.Data), "%q", text[:cut])
						rows++
					}
				}
				require.GreaterOrEqual(t, rows, whole, "%q", text[:cut])
				if slices.Contains(ends, cut) || text[0] != 0xff { // half a character of UTF-16 holds back the text before it
					require.Equal(t, whole, from.had, "%q", text[:cut])
				}
			}
		}
	}
}

func TestTheAdviceQuotesAColumn(t *testing.T) {
	require.Equal(t, `--columns amount:number`, columnsFlag("amount", Number))
	require.Equal(t, `--columns 'amount $US:number'`, columnsFlag("amount $US", Number))
	require.Equal(t, `--columns '"amount, EUR:number"'`, columnsFlag("amount, EUR", Number))
}
