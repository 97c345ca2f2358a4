package viewread

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The compiler writes the SELECT of a materialized view as expressions over its last step, with an ORDER BY.
// These patterns also fit what PostgreSQL, MariaDB and MySQL make of that in their catalogs.
var (
	lastStep    = regexp.MustCompile(`(?i)(waltz_[0-9a-f]{10}_[0-9a-f]{12})["\x60]?\s+(?:AS\s+)?["\x60]?t1\b`)
	stepColumn  = regexp.MustCompile(`^(?:["\x60]?t1["\x60]?\.)?(?:"([^"]+)"|\x60([^\x60]+)\x60|([a-z_]\w*))$`)
	schemaAlias = regexp.MustCompile(`\x60[^\x60]+\x60\.(\x60t1\x60\.)`)
	outputName  = regexp.MustCompile(`(?is)^(.*\S)\s+AS\s+(?:"(?:[^"]|"")+"|\x60(?:[^\x60]|\x60\x60)+\x60|\w+)$`)
)

// stepOf returns the step that the SELECT of a materialized view reads, or "" if it is another query.
func (c *catalog) stepOf(query plain.Clauses) string {
	found := lastStep.FindStringSubmatch(query.From)
	if found == nil || !strings.HasPrefix(found[1], c.store.Prefix) {
		return ""
	}
	return found[1]
}

// materialized returns the entry for a view whose SELECT reads a step.
func (c *catalog) materialized(name, step string, query plain.Clauses) *entry {
	e := &entry{name: name, kind: Materialized, tables: []string{step}, steps: []string{step}}
	if c.plan.Step(step) == nil {
		e.missing = "it is being filled"
	} else {
		e.clock = c.plan.ClockOf(name) != ""
	}
	key := c.keyOf(step)
	e.describe = func(ctx context.Context, s snapshot) (*keyset.Relation, error) {
		return describeStep(ctx, s, step, query, key)
	}
	return e
}

// changesOf returns the select list of a view in a plan: its columns, and then the key of its step. It is nil
// unless the view reads that step.
func changesOf(d sqldialect.Dialect, v *ivm.View, step string) []string {
	if v == nil || len(v.Changes) == 0 || v.Changes[0].On != step {
		return nil
	}
	list := plain.Split(d, v.Changes[0].SQL.String()).Outputs
	if len(list) != len(v.Columns)+v.Keys {
		return nil
	}
	return list
}

// keyOf returns the columns that tell the rows of a step apart, or nil if the plan does not say.
func (c *catalog) keyOf(step string) []string {
	if c.plan == nil {
		return nil
	}
	for _, v := range c.plan.Views {
		if list := changesOf(c.store.Dialect, v, step); list != nil {
			return list[len(v.Columns):]
		}
	}
	return nil
}

// stepSQL returns an expression over a step. A column alone is always written in the same way.
func stepSQL(d sqldialect.Dialect, expression string) string {
	expression = schemaAlias.ReplaceAllString(expression, "$1")
	found := stepColumn.FindStringSubmatch(expression)
	if found == nil || slices.Contains([]string{"null", "true", "false"}, found[3]) {
		return "(" + expression + ")"
	}
	return columnSQL(d, found[1]+found[2]+found[3])
}

func describeStep(ctx context.Context, s snapshot, step string, query plain.Clauses, key []string) (*keyset.Relation, error) {
	r := &keyset.Relation{From: s.dialect.Quote(step) + " AS " + alias}
	var list, expressions []string
	for _, output := range query.Outputs {
		list = append(list, schemaAlias.ReplaceAllString(output, "$1"))
		expressions = append(expressions, stepSQL(s.dialect, outputName.ReplaceAllString(output, "$1")))
	}
	for _, item := range query.Order {
		expression, k := sortKey(item)
		expression = stepSQL(s.dialect, expression)
		if k.Field = slices.Index(expressions, expression); k.Field < 0 {
			k.Field = len(expressions)
			list = append(list, expression)
			expressions = append(expressions, expression)
		}
		r.Order = append(r.Order, k)
	}
	var err error
	if r.Fields, err = keyset.Probe(ctx, s.tx, s.dialect, strings.Join(list, ", "), r.From); err != nil {
		return nil, err
	}
	for i := range r.Fields {
		r.Fields[i].SQL = expressions[i]
		if i >= len(query.Outputs) {
			r.Fields[i].Name = ""
		}
	}
	// A key that the view does not show is not used, because a cursor would give its values away.
	var shown []int
	for _, column := range key {
		i := slices.Index(expressions[:len(query.Outputs)], stepSQL(s.dialect, column))
		if i < 0 {
			break
		}
		shown = append(shown, i)
	}
	if len(shown) == len(key) {
		r.Unique = shown
	} else {
		r.Indexes = append(r.Indexes, shown)
	}
	return r, addTable(ctx, s, r, step, "")
}

var direction = regexp.MustCompile(`(?is)^(.*?)(?:\s*\b(asc|desc))?(?:\s+nulls\s+(first|last))?$`)

// sortKey splits an element of ORDER BY.
func sortKey(item string) (expression string, k keyset.Key) {
	parts := direction.FindStringSubmatch(item)
	return parts[1], keyset.Key{Descending: strings.EqualFold(parts[2], "desc"), Nulls: strings.ToUpper(parts[3])}
}
