package plain

import (
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Clauses are the outermost clauses of a query, as they are written, without comments.
type Clauses struct {
	Outputs []string // of its first SELECT
	From    string   // from FROM up to ORDER BY; it may be ""
	Order   []string // with their directions
	Limited bool     // LIMIT, OFFSET or FETCH follows Order
}

var (
	selectWord = regexp.MustCompile(`(?i)\bselect\b(?:\s+(?:distinct|all)\b(?:\s*on\s*\(_*\))?)?`)
	fromWord   = regexp.MustCompile(`(?i)\bdistinct\s+from\b|\b(from|union|intersect|except)\b`)
	orderWords = regexp.MustCompile(`(?i)\border\s+by\b`)
	limitWord  = regexp.MustCompile(`(?i)[^\s,.]\s*\b(limit|offset|fetch)\b`)
)

// Split finds the clauses of a query that the database has accepted. It works for any dialect, because it
// knows only strings, parentheses and a few keywords.
func Split(d sqldialect.Dialect, query string) Clauses {
	query, top := outermost(d, query)
	var c Clauses
	end := len(top)
	if order := orderWords.FindStringIndex(top); order != nil {
		end = order[0]
		tail := len(top)
		if at := limitWord.FindStringSubmatchIndex(top[order[1]:]); at != nil {
			c.Limited = true
			tail = order[1] + at[2]
		}
		c.Order = list(query[order[1]:tail], top[order[1]:tail])
	}
	first := selectWord.FindStringIndex(top[:end])
	if first == nil {
		return c
	}
	from := end
	for _, at := range fromWord.FindAllStringSubmatchIndex(top[:end], -1) {
		if at[2] >= first[1] {
			from = at[2]
			break
		}
	}
	c.Outputs = list(query[first[1]:from], top[first[1]:from])
	c.From = strings.TrimSpace(query[from:end])
	return c
}

// outermost returns the first statement without its comments, and a copy of the same length that has
// underscores for its strings, its quoted names, and all that is within parentheses or brackets.
func outermost(d sqldialect.Dialect, query string) (statement, top string) {
	text, masked := []byte(query), []byte(query)
	for _, at := range notCode[d].FindAllStringIndex(query, -1) {
		comment := strings.IndexByte("-/#", query[at[0]]) >= 0
		for i := at[0]; i < at[1]; i++ {
			switch {
			case comment:
				text[i], masked[i] = ' ', ' '
			case i == at[0] || i == at[1]-1:
				masked[i] = '\'' // ends a keyword, as a quote does
			default:
				masked[i] = '_'
			}
		}
	}
	depth := 0
	for i, b := range masked {
		if b == ';' {
			return string(text[:i]), string(masked[:i])
		}
		if b == ')' || b == ']' {
			depth--
		}
		if depth > 0 {
			masked[i] = '_'
		}
		if b == '(' || b == '[' {
			depth++
		}
	}
	return string(text), string(masked)
}

// list splits text where top has commas.
func list(text, top string) (all []string) {
	for part := range strings.SplitSeq(top, ",") {
		all = append(all, strings.TrimSpace(text[:len(part)]))
		text = text[min(len(part)+1, len(text)):]
	}
	return all
}
