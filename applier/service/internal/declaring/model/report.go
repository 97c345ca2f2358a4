package model

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/waltz"
)

// Report is a SELECT over the tables of a service, whose result is kept up to date.
type Report struct {
	Name    string
	Query   Query
	Indexes [][]string

	AcceptsDifferences bool // from what its SELECT gives a reader

	RowType reflect.Type
	Rows    *rowtype.Type // is set by Resolve; its key is no column of the report

	once sync.Once
	err  error
}

// Query is the SELECT of a report. It brings the SQL parser, so only a program with reports links that.
type Query interface {
	SQL() string
}

// noKey stands for the key of a row, which a report does not have.
type noKey struct{ WaltzRow int64 }

// Resolve derives the columns from the Go type, once.
func (r *Report) Resolve() error {
	r.once.Do(func() { r.err = r.resolve() })
	return r.err
}

func (r *Report) resolve() (err error) {
	reserved := strings.HasPrefix(r.Name, "waltz_") || strings.HasPrefix(r.Name, "sqlite_")
	if reserved || !tableName.MatchString(r.Name) {
		return fmt.Errorf("report %q: want a name of up to 48 lower-case letters, digits and '_', which begins with a letter, and not with waltz_ or sqlite_", r.Name)
	}
	if r.Query == nil {
		return fmt.Errorf("report %s has no query: make one with reports.Select", r.Name)
	}
	r.Rows, err = rowtype.Of(reflect.TypeFor[noKey](), r.RowType, nil)
	if err != nil {
		return fmt.Errorf("report %s: %w", r.Name, err)
	}
	if len(r.Rows.Columns) == r.Rows.Keys {
		return fmt.Errorf("report %s: %s has no field: give it one for each column that you read", r.Name, r.RowType)
	}
	return nil
}

// checkReports checks what it can without their SQL.
func (p *Program) checkReports() error {
	for i, r := range p.Reports {
		if err := r.Resolve(); err != nil {
			return err
		}
		ofReport := slices.ContainsFunc(p.Reports[:i], func(other *Report) bool { return other.Name == r.Name })
		ofTable := slices.ContainsFunc(p.Tables, func(t *Table) bool { return t.Name == r.Name })
		if ofReport || ofTable {
			return fmt.Errorf("%q is declared twice: give each table and each report a name of its own", r.Name)
		}
	}
	return nil
}

// FollowedBy returns a followed table that a report may read, directly or through others, or nil.
func (p *Program) FollowedBy(r *Report) *Table {
	if len(p.Followed) == 0 {
		return nil
	}
	var words []string
	for _, source := range p.Sources(r) {
		words = append(words, sqllex.Words(source.Query.SQL())...)
	}
	return p.NamedFollowed(func(word string) bool { return slices.Contains(words, word) })
}

// Sources returns the reports that a report may read, directly or through others, and then itself.
func (p *Program) Sources(r *Report) []*Report {
	all := []*Report{r}
	words := sqllex.Words(r.Query.SQL())
	for _, earlier := range slices.Backward(p.Reports[:slices.Index(p.Reports, r)]) {
		if slices.Contains(words, earlier.Name) {
			all = append(all, earlier)
			words = append(words, sqllex.Words(earlier.Query.SQL())...)
		}
	}
	slices.Reverse(all)
	return all
}

// MayChange reports whether a kind may change a table or a report that some SQL names. Nobody knows the tables
// of an unknown kind, or of own SQL.
func (p *Program) MayChange(h waltz.Header, sql ...string) bool {
	k := p.ByHeader[h]
	if k == nil || k.Apply != nil {
		return true
	}

	words := sqllex.Words(strings.Join(sql, " "))
	for _, r := range slices.Backward(p.Reports) { // a report reads only earlier ones
		if slices.Contains(words, r.Name) {
			words = append(words, sqllex.Words(r.Query.SQL())...)
		}
	}
	return slices.ContainsFunc(k.Subjects, func(s *Subject) bool { return slices.Contains(words, s.Name()) })
}
