package plain

import (
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Clauses are the outermost clauses of a query, as they are written, without comments.
type Clauses struct {
	Outputs []string // of its first SELECT
	From    string   // from FROM up to ORDER BY; it may be ""
	Order   []string // with their directions
	Limited bool     // LIMIT, OFFSET or FETCH follows Order
}

// Split finds the clauses of a query that the database has accepted. It works for any dialect, because it
// knows only strings, parentheses and a few keywords.
func Split(d sqldialect.Dialect, query string) Clauses {
	query, tokens := firstStatement(d, sqllex.WithoutComments(d, query))
	var c Clauses
	tokens, order := tokens.Cut("order")
	if order.At(0).Is("by") {
		end := clauseStart(order, []string{"by", ","}, "limit", "offset", "fetch")
		c.Order = list(query, order[1:end])
		c.Limited = end < len(order)
	}
	_, tokens = tokens.Cut("select")
	tokens.Skip("distinct", "all")
	if tokens.Take("on", "(") {
		_, tokens = tokens.Cut(")")
	}
	from := clauseStart(tokens, []string{"distinct"}, "from", "union", "intersect", "except")
	c.Outputs = list(query, tokens[:from])
	c.From = text(query, tokens[from:])
	return c
}

// clauseStart returns the index of the keyword that ends a list, or else len(tokens). After one of
// notAfter, a keyword is part of an expression.
func clauseStart(tokens sqllex.Tokens, notAfter []string, keywords ...string) int {
	i := tokens.Index(keywords...)
	for i < len(tokens) && tokens.At(i-1).Is(notAfter...) {
		i += 1 + tokens[i+1:].Index(keywords...)
	}
	return i
}

func list(query string, tokens sqllex.Tokens) (all []string) {
	for _, element := range tokens.Split(",") {
		all = append(all, text(query, element))
	}
	return all
}

// text returns the part of a query that some tokens cover.
func text(query string, tokens sqllex.Tokens) string {
	if len(tokens) == 0 {
		return ""
	}
	return query[tokens[0].Start:tokens[len(tokens)-1].End()]
}
