package portable

import (
	"slices"
)

// ilike translates ILIKE, which only PostgreSQL has. operator is its token.
func (p *parser) ilike(operator *token, text *expr) {
	pattern := p.operand(levelEquality + 1)
	if text.from == text.to || pattern.from == pattern.to { // it is an alias, or a mistake
		return
	}

	operands := p.tokens[text.from:pattern.to]
	followsComparison := slices.Contains([]int{levelEquality, levelOrder}, level(&p.tokens[text.operator]))
	if followsComparison || slices.ContainsFunc(operands, func(t token) bool { return t.difference == pipesBindTighter }) {
		p.refuse("PostgreSQL evaluates the operators beside ILIKE in another order: add parentheses")
	}

	if p.isMySQL() {
		p.concatenate(text.from, pattern.to)
		if p.human && !slices.ContainsFunc(operands, func(t token) bool { return t.bytewise }) {
			operator.difference = ignoresAccents
		}
	}

	operator.source = "LIKE"
	lower := "lower("
	if p.needsAllLetters(text.from, pattern.to) {
		lower = "waltz_lower("
	}
	p.surround(text, lower, ")")
	p.surround(pattern, lower, ")")

	if !p.isMySQL() && !p.peek().is("escape") {
		p.tokens[pattern.to-1].after += `ESCAPE '\' `
	}
}

// concatenate writes concat for each || in the operands of an ILIKE, because MySQL takes || for OR.
// Elsewhere the operator stays, since a query that was written for MySQL may mean OR.
func (a *analysis) concatenate(from, to int) {
	for _, e := range a.concatenations {
		if operator := &a.tokens[e.operator]; from <= e.from && e.to <= to && operator.source == "||" {
			operator.source = ","
			a.surround(e, "concat(", ")")
		}
	}

	if slices.ContainsFunc(a.tokens[from:to], func(t token) bool { return t.source == "||" }) {
		a.refuse("an operand of ILIKE has || in a place where it would mean OR: write concat(a, b)")
	}
}

// needsAllLetters reports whether SQLite must change the case of more than A to Z in a range of tokens. PostgreSQL
// does so unless they have a column of text without the tag human.
func (a *analysis) needsAllLetters(from, to int) bool {
	return !a.isMySQL() && !slices.ContainsFunc(a.tokens[from:to], func(t token) bool { return t.bytewise })
}
