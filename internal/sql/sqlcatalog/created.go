package sqlcatalog

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Created returns the tables and views of the [Catalog.Schema] that some statements have created, under
// the names that they have now, and in the order of their creation.
func (c Catalog) Created(ctx context.Context, statements []string) ([]Relation, error) {
	if len(statements) == 0 {
		return nil, nil
	}
	schema, err := c.Schema(ctx)
	if err != nil {
		return nil, err
	}
	existing, err := c.Relations(ctx)
	var all []Relation
	for _, defined := range Definitions(c.dialect, schema, statements) {
		name := defined.Name
		i := slices.IndexFunc(existing, func(r Relation) bool { return r.Name == name })
		if i < 0 && c.dialect == sqldialect.SQLite {
			i = slices.IndexFunc(existing, func(r Relation) bool { return strings.EqualFold(r.Name, name) })
		}
		if i >= 0 && defined.Schema == schema {
			all = append(all, existing[i])
		}
	}
	return all, err
}

// Definition is a table or a view that a statement creates. Its names are as the database compares them.
type Definition struct {
	Schema string
	Relation
}

func (d Definition) sameName(other Definition) bool {
	return d.Schema == other.Schema && d.Name == other.Name
}

// Definitions follows the statements that create, rename and drop tables and views, and returns what
// remains. schema is that of unqualified names. A table that only a string or a comment mentions may
// belong to somebody else, and is not returned.
func Definitions(d sqldialect.Dialect, schema string, statements []string) []Definition {
	h := history{dialect: d, schema: schema}
	for _, statement := range statements {
		tokens := sqllex.Executed(d, statement)
		for i, verb := range tokens {
			if verb.Is("create", "drop", "alter", "rename") {
				h.follow(verb, tokens[i+1:])
			}
		}
	}
	return h.defined
}

// history has what the statements so far have left.
type history struct {
	dialect sqldialect.Dialect
	schema  string
	defined []Definition
}

func (h *history) follow(verb sqllex.Token, rest sqllex.Tokens) {
	rest.Skip("or", "replace", "unlogged", "virtual", "recursive")
	view := rest.Take("view")
	if !view && !rest.Take("table") {
		return
	}
	rest.Skip("if", "not", "exists")
	for more := true; more; more = rest.Take(",") {
		subject := h.takeName(&rest, h.schema, view)
		switch i := slices.IndexFunc(h.defined, subject.sameName); {
		case verb.Is("create") && i < 0:
			h.defined = append(h.defined, subject)
		case verb.Is("drop"):
			h.defined = slices.DeleteFunc(h.defined, subject.sameName)
		case rest.Take("to"), rest.Take("rename", "to"), rest.Take("rename", "as"):
			if h.dialect == sqldialect.MySQL { // the others keep a renamed table in its schema
				subject.Schema = h.schema
			}
			if renamed := h.takeName(&rest, subject.Schema, view); i >= 0 {
				h.defined[i] = renamed
			}
		}
	}
}

func (h *history) takeName(rest *sqllex.Tokens, schema string, view bool) Definition {
	qualifier, name := rest.TakeName()
	return Definition{cmp.Or(h.folded(qualifier), schema), Relation{Name: h.folded(name), View: view}}
}

// folded returns a name as the database compares it. Only ASCII letters lose their case.
func (h *history) folded(name sqllex.Token) string {
	if h.dialect == sqldialect.MySQL || h.dialect == sqldialect.PostgreSQL && name.Kind == sqllex.Quoted {
		return name.Content()
	}
	return sqldialect.FoldPostgreSQL(name.Content()) // SQLite also ignores only the case of ASCII letters
}
