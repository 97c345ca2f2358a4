// Package mistake describes what is wrong in a file that people write, and shows the place.
package mistake

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/textfile"
)

// Place is a piece of a file. Line and Column begin at 1. Column and Width count characters.
type Place struct {
	Line, Column int
	Width        int // number of characters to underline; at least one is underlined
}

// Before reports whether a place begins before another one.
func (p Place) Before(other Place) bool {
	return p.Line < other.Line || p.Line == other.Line && p.Column < other.Column
}

// Mistake is one thing that is wrong in a file.
type Mistake struct {
	Code    string `json:"code"` // such as SINK002; docs/sinks/reference.md lists them. Configuration files have none
	File    string `json:"file"`
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Text    string `json:"text"`
	Warning bool   `json:"warning,omitempty"` // the file can be used all the same

	WrongResult bool `json:"-"` // the file can give a wrong result here, without an error

	width  int
	source string // the line of the file
}

// String returns the mistake as one line: file:line:column: CODE text.
func (m Mistake) String() string {
	text := m.Text
	if m.Warning {
		text = "warning: " + text
	}
	if m.Code != "" {
		text = m.Code + " " + text
	}
	return fmt.Sprintf("%s:%d:%d: %s", m.File, m.Line, m.Column, text)
}

// Show returns the mistake with the line of the file under it, and a mark under the place.
func (m Mistake) Show() string {
	line := []rune(strings.Map(printable, m.source))
	first := min(max(0, m.Column-shownMax), len(line))
	line = line[first:min(len(line), m.Column+shownMax)]
	number := fmt.Sprintf("%5d", m.Line)
	mark := strings.Repeat(" ", m.Column-1-first) + strings.Repeat("^", min(max(1, m.width), shownMax))
	return fmt.Sprintf("%s\n%s | %s\n%s | %s", m, number, string(line), strings.Repeat(" ", len(number)), mark)
}

// shownMax is how many characters of a line are shown on each side of a mistake.
const shownMax = 200

// printable replaces a control character, which a terminal would act on, by a space.
func printable(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

var password = regexp.MustCompile(`://[^/:@\s]*:(\S+)@|(?i:password=)([^&\s"']+)`)

// withoutPasswords returns a text with a star for each character of the passwords in its addresses. A reference
// such as ${env:SECRET} stays.
func withoutPasswords(text string) string {
	for _, m := range slices.Backward(password.FindAllStringSubmatchIndex(text, -1)) {
		if from, to := max(m[2], m[4]), max(m[3], m[5]); !strings.HasPrefix(text[from:], "${") {
			text = text[:from] + strings.Repeat("*", len([]rune(text[from:to]))) + text[to:]
		}
	}
	return text
}

// List collects the mistakes of one file.
type List struct {
	// Secret means that any value in the file may be a password, so advice must not repeat a value.
	Secret bool

	file    string
	lines   []string
	all     []Mistake
	noCodes bool
}

// In returns an empty list for a file with this text.
func In(file string, text []byte) *List {
	return &List{file: file, lines: strings.Split(string(textfile.Plain(text)), "\n")}
}

// WithoutCodes makes the list leave out the codes of mistakes, and returns it.
func (l *List) WithoutCodes() *List {
	l.noCodes = true
	return l
}

// Add adds a mistake. The text is a format for the arguments.
func (l *List) Add(at Place, code, format string, args ...any) {
	l.add(at, Mistake{Code: code, Text: fmt.Sprintf(format, args...)})
}

// Warn adds a warning.
func (l *List) Warn(at Place, code, format string, args ...any) {
	l.add(at, Mistake{Code: code, Text: fmt.Sprintf(format, args...), Warning: true})
}

// WarnOfResult adds a warning that a result can be wrong. The caller decides whether that refuses the file.
func (l *List) WarnOfResult(at Place, code, format string, args ...any) {
	l.add(at, Mistake{Code: code, Text: fmt.Sprintf(format, args...), Warning: true, WrongResult: true})
}

func (l *List) add(at Place, m Mistake) {
	if l.noCodes {
		m.Code = ""
	}
	m.Text = withoutPasswords(m.Text)
	m.File, m.Line, m.Column, m.width = l.file, max(1, at.Line), max(1, at.Column), at.Width
	if m.Line <= len(l.lines) && !strings.Contains(l.lines[m.Line-1], "\x00") { // NULs between its letters would disguise a password
		m.source = withoutPasswords(l.lines[m.Line-1])
		m.width = min(m.width, len([]rune(m.source))-m.Column+1)
	}
	l.all = append(l.all, m)
}

// Append adds the mistakes of another file.
func (l *List) Append(other *List) { l.all = append(l.all, other.all...) }

// Remove removes all mistakes with a code.
func (l *List) Remove(code string) {
	l.all = slices.DeleteFunc(l.all, func(m Mistake) bool { return m.Code == code })
}

// RemoveAt removes the mistakes with a code at one place, and reports whether there were any.
func (l *List) RemoveAt(at Place, code string) bool {
	before := len(l.all)
	l.all = slices.DeleteFunc(l.all, func(m Mistake) bool { return m.Code == code && m.Line == at.Line && m.Column == at.Column })
	return len(l.all) < before
}

// Err returns all mistakes as an error, or nil if there are none but warnings.
func (l *List) Err() error {
	all := l.All()
	if !slices.ContainsFunc(all, func(m Mistake) bool { return !m.Warning }) {
		return nil
	}
	return Error(all)
}

// All returns all mistakes and warnings, in the order of the file.
func (l *List) All() []Mistake {
	slices.SortStableFunc(l.all, func(a, b Mistake) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
	l.all = slices.Compact(l.all)
	return l.all
}

// Error is all that is wrong in a file. At least one of them is not a warning.
type Error []Mistake

// Error returns all mistakes with their lines.
func (e Error) Error() string {
	return xslices.Join(e, "\n", Mistake.Show)
}

// sqlTypes are names of types in SQL, and ours. A size that ours can't have belongs to the name.
var sqlTypes = []struct {
	sql  *regexp.Regexp
	ours string
}{
	{regexp.MustCompile(`^(?:big|medium|small|tiny)?(?:int|integer|serial)\b(?:\(\d+\))?`), "int64"},
	{regexp.MustCompile(`^(?:n?(?:var)?char2?|character varying|string)\b`), "text"},
	{regexp.MustCompile(`^(?:numeric|number)\b`), "decimal"},
	{regexp.MustCompile(`^(?:datetime|timestamptz)\b(?:\(\d+\))?`), "timestamp"},
	{regexp.MustCompile(`^(?:float|real|double(?: precision)?)\b(?:\(\d+\))?`), "float64"},
	{regexp.MustCompile(`^(?:blob|bytea|(?:var)?binary)\b`), "bytes"},
}

// Nearest returns the choice that is most like a word, or "" if none is. For a type of SQL, that
// is the type with the same meaning and size.
func Nearest(word string, choices []string) string {
	for _, t := range sqlTypes {
		if lower := strings.ToLower(word); slices.Contains(choices, t.ours) && t.sql.MatchString(lower) {
			return t.sql.ReplaceAllString(lower, t.ours)
		}
	}
	best, found := 1+len(word)/3, ""
	for _, c := range choices {
		if d := distance(strings.ToLower(word), strings.ToLower(c)); d <= best && c != word {
			best, found = d-1, c
		}
	}
	return found
}

// distance returns how many letters must be changed, added, removed or swapped with their
// neighbour to turn one word into the other.
func distance(a, b string) int {
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			change := rows[i-1][j-1]
			if a[i-1] != b[j-1] {
				change++
			}
			rows[i][j] = min(rows[i-1][j]+1, rows[i][j-1]+1, change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(a)][len(b)]
}

// Suggestion returns ": did you mean ...?" with the choice that is most like a word, or ""
// if none is.
func Suggestion(word string, choices []string) string {
	if near := Nearest(word, choices); near != "" {
		return fmt.Sprintf(": did you mean %q?", near)
	}
	return ""
}
