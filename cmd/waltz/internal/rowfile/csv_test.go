package rowfile

import (
	"bufio"
	"encoding/csv"
	"errors"
	"io"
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
		s := splitter{lineReader: lineReader{from: bufio.NewReader(strings.NewReader(text)), lineMax: 100}, separator: []byte(","), spaced: spaced, quotes: true}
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

func TestPunctuationIsNoSeparator(t *testing.T) {
	const tabs = "name, first\tcity, land\nLee, Ana\tPorto, PT\n"
	require.Equal(t, []string{`{"name, first":"Lee, Ana","city, land":"Porto, PT"}`}, read(t, tabs, Options{}).data)
	h, err := findHeader([]byte(tabs+"one, short, row\n"), Options{tsv: true})
	require.NoError(t, err)
	require.Equal(t, '\t', h.separator)
	require.ErrorContains(t, read(t, strings.ReplaceAll(tabs, "\t", ";"), Options{}).rows[0].Ambiguous, "--separator")

	for _, text := range []string{"Note\nok\ncall back; urgent\nlate; refund\n", "tags\nred\nred|big\nblue|small\n"} {
		require.ErrorContains(t, read(t, text, Options{}).rows[0].Ambiguous, "give --header-line 1 or --header-line 3")
		require.Len(t, read(t, text, Options{HeaderLine: 1}).data, 3)
		require.NoError(t, read(t, text, Options{HeaderLine: 3}).rows[0].Ambiguous)
	}
	for _, text := range []string{"Guests\nname;city\nAna;Porto\n", "sales\nid; city\n1; Porto\n", "guests\n\nname; city\nAna; Porto\n"} {
		require.NoError(t, read(t, text, Options{}).rows[0].Ambiguous, text)
	}
}

func TestTitlesUnitsAndTombstones(t *testing.T) {
	for text, o := range map[string]Options{"Sales,March\nid,kg\n1,2\n": {HeaderLine: 2}, "id,kg\n,kilograms\n1,2\n": {SkipRows: 1}} {
		require.Contains(t, read(t, text, Options{}).warnings[0], "--header-line 2. If it has units, give --skip-rows 1")
		got := read(t, text, o)
		require.Equal(t, []string{`{"id":"1","kg":"2"}`}, got.data)
		require.Empty(t, got.warnings)
	}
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
		{"\ufeffSales\nid;note\r\n", "1;Köln\r\n", "2;\"a\r\n\"\"😀\"\r\n", "3;250\r\n"},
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
				require.Equal(t, whole, from.had, "%q", text[:cut])
			}
		}
	}
}
