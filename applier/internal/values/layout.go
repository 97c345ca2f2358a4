package values

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/tableuse"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// layout is what the schema says about the tables of values. Only a migration changes it.
type layout struct {
	set    *Set
	tables map[*Table]tableLayout
	// indirect has a word of each name through which a statement may reach such a table without naming it.
	indirect map[string]bool
	hidden   bool // there may be triggers that the user can't see

	statements tableuse.Cache[statement]
}

type tableLayout struct {
	altered  error // its columns no longer fit the value
	limits   []limit
	watched  bool // something such as a trigger notices each write
	numbered bool // a further column has a sequence, of which an upsert would use up a number
	referred bool // by a foreign key
	wider    bool // it has further columns, which a deleted row loses
}

func (s *Set) inspect(ctx context.Context) (*layout, error) {
	catalog := s.catalog()
	reach, err := catalog.Reach(ctx)
	if err != nil {
		return nil, err
	}
	l := &layout{set: s, tables: map[*Table]tableLayout{}, indirect: map[string]bool{}, hidden: reach.Hidden}
	for _, name := range slices.Concat(reach.Watched, reach.Others) {
		l.indirect[firstWord(name)] = true
	}
	for _, name := range reach.Schemas {
		l.indirect[strings.ToLower(name)+"."] = true
	}

	for _, t := range s.Tables {
		columns, err := catalog.Columns(ctx, "", t.Table)
		if err != nil {
			return nil, err
		}
		referrers, err := catalog.Referrers(ctx, t.Table)
		if err != nil {
			return nil, err
		}
		numbered, err := catalog.SequenceColumns(ctx, t.name)
		if err != nil {
			return nil, err
		}
		l.tables[t] = tableLayout{
			numbered: slices.ContainsFunc(numbered, func(name string) bool { return t.Type.Column(strings.ToLower(name)) < 0 }),
			altered:  t.checkColumns(columns),
			limits:   t.limitsOf(columns),
			watched:  slices.ContainsFunc(reach.Watched, func(name string) bool { return strings.EqualFold(name, t.Table) }),
			referred: len(referrers) > 0,
			wider:    len(columns) > len(t.Type.Columns),
		}
	}
	return l, nil
}

func firstWord(name string) string { return append(sqllex.Words(name), "")[0] }

// statement is what a handler's own statement does to values.
type statement struct {
	reaches bool  // it may read them
	runs    bool  // it may run something that reads or writes them
	refusal error // it writes them
}

func (l *layout) parse(text string) statement { return l.statements.Get(text, l.scan) }

func (l *layout) scan(text string) (s statement) {
	_, dialect := l.set.DB.Pool()
	tokens := sqllex.Executed(dialect, text)
	words := sqllex.Words(text)
	s.runs = slices.ContainsFunc(words, func(word string) bool { return l.indirect[word] })
	for i := 0; dialect == sqldialect.MySQL && i < len(tokens); i++ {
		s.runs = s.runs || tokens.At(i+1).Is(".") && l.indirect[strings.ToLower(tokens[i].Content())+"."]
	}

	for _, t := range l.set.Tables {
		s.reaches = s.reaches || s.runs || slices.Contains(words, firstWord(t.Table))
		if s.reaches && t.isWrittenBy(tokens) {
			s.refusal = tableuse.Refusal(fmt.Sprintf("a handler writes the value of the table %s with its own SQL, so decisions would miss that change: "+
				"make it with the value's method On; own SQL may only UPDATE the columns other than %s", t.Table, strings.Join(t.names(), ", ")))
		}
	}
	return s
}

// isWrittenBy reports whether a statement inserts or deletes rows of the table, or sets one of the value's columns.
func (t *Table) isWrittenBy(tokens sqllex.Tokens) bool {
	names := func(some sqllex.Tokens, all ...string) bool {
		return slices.ContainsFunc(some, func(token sqllex.Token) bool {
			return token.IsName() && slices.Contains(all, strings.ToLower(token.Content()))
		})
	}
	table := strings.ToLower(t.Table)

	for i, word := range tokens {
		rest := tokens[i+1:]
		switch {
		case word.Is("into", "insert", "replace") && !rest.At(0).Is("("):
			rest.Skip("ignore", "low_priority", "only")
			if _, name := rest.TakeName(); strings.EqualFold(name.Content(), table) {
				return true
			}
		case word.Is("delete"):
			if targets, _ := rest.Cut("where", "using", "returning", ")"); names(targets, table) {
				return true
			}
		case word.Is("update"):
			targets, rest := rest.Cut("set")
			assignments, _ := rest.Cut("from", "where", "returning", "order", ")")
			for _, assignment := range assignments.Split(",") {
				if columns, _ := assignment.Cut("="); names(targets, table) && names(columns, t.names()...) {
					return true
				}
			}
		}
	}
	return false
}
