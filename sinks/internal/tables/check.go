package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Check returns an error if the database can't take the sink: if its rules have changed without a new
// version, if somebody else uses its names, if the database refuses the SQL of its views, or if tables
// that the user creates are not as the sink needs them. It changes nothing.
func (r *Registry) Check(ctx context.Context, l Layout) error {
	if err := errors.Join(l.Refusal(), r.known(ctx)); err != nil {
		return err
	}
	all, v, err := r.installed(ctx, l)
	if err != nil {
		return err
	}
	if v != nil {
		l.Partitions = len(v.Start)
	}
	switch {
	case l.External:
		err = errors.Join(unclaimed(all, l.Sink.Name, viewsOf(l.Show())), r.check(ctx, l))
	case v != nil:
		err = r.crashSafe(ctx, l)
	default:
		err = r.freeTables(ctx, l)
	}
	if err != nil {
		return err
	}
	p := &publication{views: viewsOf(l.Show())}
	if !l.External {
		if p, err = r.plan(ctx, all, l.version()); err != nil {
			return err
		}
	}
	if err := r.tryLayout(ctx, l, p, p.views); err != nil && (!l.External || !refused(err)) { // another user creates external views
		return err
	}
	return nil
}

// check returns an error unless the tables that the user has created are as [Layout.Migration] creates
// them. They may have more columns and indexes. A wrong type, key or collation could give wrong values
// without any error.
func (r *Registry) check(ctx context.Context, l Layout) error {
	if exists, err := r.exists(ctx); err != nil {
		return err
	} else if !exists {
		return fmt.Errorf("SINK040 the table waltz_sinks does not exist%s", l.remedy())
	}
	var wrong []error
	for _, v := range l.Sink.Views {
		found, err := r.columns(ctx, l.Table(v))
		if err != nil {
			return err
		}
		if len(found) == 0 {
			wrong = append(wrong, fmt.Errorf("SINK040 there is no table %s", l.Table(v)))
			continue
		}
		keys, err := r.keys(ctx, l.Table(v))
		if err != nil {
			return err
		}
		for _, text := range append(l.wrongColumns(v, found), l.wrongKeys(v, keys)...) {
			wrong = append(wrong, fmt.Errorf("table %s: %s", l.Table(v), text))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%w%s", errors.Join(wrong...), l.remedy())
	}
	return errors.Join(r.crashSafe(ctx, l), r.checkSteps(ctx, l))
}

// unsafeTable returns a row if a table is not crash-safe: what it is, and what changes that.
var unsafeTable = [3]string{
	PostgreSQL: `SELECT 'UNLOGGED', 'SET LOGGED' FROM pg_class WHERE oid = to_regclass('%s') AND relpersistence = 'u'`,
	MySQL: `SELECT engine, 'ENGINE=InnoDB' FROM information_schema.tables
	 WHERE table_schema = database() AND table_name = '%s' AND engine <> 'InnoDB'`,
}

// crashSafe returns an error if a table would no longer fit its mark after a crash (I7). PostgreSQL
// empties an unlogged table then, and MyISAM keeps what should be rolled back.
func (r *Registry) crashSafe(ctx context.Context, l Layout) error {
	if r.Dialect == SQLite {
		return nil
	}
	var wrong []error
	for _, v := range l.Sink.Views {
		var kind, remedy string
		switch err := r.DB.QueryRowContext(ctx, fmt.Sprintf(unsafeTable[r.Dialect], l.Table(v))).Scan(&kind, &remedy); {
		case err == nil:
			wrong = append(wrong, fmt.Errorf("table %s: SINK044 it is %s, so a crash would leave wrong rows in it: ALTER TABLE %[1]s %[3]s", l.Table(v), kind, remedy))
		case !errors.Is(err, sql.ErrNoRows):
			return fmt.Errorf("look at the tables: %w", err)
		}
	}
	return errors.Join(wrong...)
}

func (l Layout) remedy() string {
	return fmt.Sprintf("\nwaltz sink plan --format goose --partitions %d prints the migration that creates the tables", l.Partitions)
}

// column is a column as the database describes it.
type column struct {
	name, kind string
	notNull    bool
	hasDefault bool
	collation  string
}

var describeColumns = [3]string{
	`SELECT name, type, "notnull" OR pk > 0, dflt_value IS NOT NULL, '' FROM pragma_table_info('%s')`,
	`SELECT a.attname, format_type(a.atttypid, a.atttypmod), a.attnotnull, a.atthasdef, coalesce(c.collname, '')
	 FROM pg_attribute AS a LEFT JOIN pg_collation AS c ON c.oid = a.attcollation
	 WHERE a.attrelid = to_regclass('%s') AND a.attnum > 0 AND NOT a.attisdropped`,
	`SELECT column_name, column_type, is_nullable = 'NO', coalesce(column_default, 'NULL') <> 'NULL', coalesce(collation_name, '')
	 FROM information_schema.columns WHERE table_schema = database() AND table_name = '%s'`,
}

func (r *Registry) columns(ctx context.Context, table string) (map[string]column, error) {
	all := map[string]column{}
	err := r.each(ctx, fmt.Sprintf(describeColumns[r.Dialect], table), func(rows *sql.Rows) error {
		var c column
		err := rows.Scan(&c.name, &c.kind, &c.notNull, &c.hasDefault, &c.collation)
		all[c.name] = c
		return err
	})
	return all, err
}

func (l Layout) wrongColumns(v *rules.View, found map[string]column) []string {
	wanted := *v
	if l.Spread(v) != rules.Shared {
		wanted.Columns = append(slices.Clone(v.Columns), rules.Column{Name: partitionColumn, Type: schema.Type{Kind: schema.Int32}})
	}
	var wrong []string
	for i := range wanted.Columns {
		c := &wanted.Columns[i]
		is, exists := found[c.Name]
		want := l.columnType(&wanted, i)
		switch {
		case !exists:
			wrong = append(wrong, "SINK040 there is no column "+c.Name)
		case !l.accepts(&wanted, i, is.kind):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has type %s, want %s", c.Name, is.kind, want))
		case !c.Type.Null && !is.notNull:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s must be NOT NULL", c.Name))
		case c.Default != nil && !is.hasDefault:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has no DEFAULT", c.Name))
		case c.Type.Kind == schema.Text && !slices.Contains(bytewise[l.Dialect], is.collation):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has collation %s, want %s", c.Name, is.collation, strings.Join(bytewise[l.Dialect], " or ")))
		}
	}
	return wrong
}

// bytewise has the collations that compare texts byte by byte, with their spaces. In SQLite, only those
// of keys are known.
var bytewise = [3][]string{{""}, {"C", "POSIX"}, {"utf8mb4_nopad_bin", "utf8mb4_0900_bin"}}

var displayWidth = regexp.MustCompile(`^((?:big|tiny)?int)\(\d+\)$`)

// plainType returns a type in one of the forms in which databases write it.
func plainType(d Dialect, kind string) string {
	kind = displayWidth.ReplaceAllString(strings.ToLower(kind), "$1")
	switch {
	case d == PostgreSQL && strings.HasPrefix(kind, "varchar"):
		return "character varying" + strings.TrimPrefix(kind, "varchar")
	case d == PostgreSQL && kind == "timestamptz":
		return "timestamp with time zone"
	case d == MySQL && kind == "boolean":
		return "tinyint"
	case d == MySQL && kind == "json": // MariaDB has no such type
		return "longtext"
	}
	return kind
}

// uniqueKeys lists the columns of all unique keys of a table, the primary key among them. A column that
// the key compares in another way is written with more than its name.
var uniqueKeys = [3]string{
	`SELECT name FROM pragma_table_info('%[1]s') WHERE pk > 0 AND type = 'INTEGER' AND (SELECT count(*) FROM pragma_table_info('%[1]s') WHERE pk > 0) = 1
	 UNION SELECT (SELECT group_concat(i.name || CASE i.coll WHEN 'BINARY' THEN '' ELSE ':' || i.coll END, ' ') FROM pragma_index_xinfo(l.name) AS i WHERE i.key = 1)
	 FROM pragma_index_list('%[1]s') AS l WHERE l."unique" AND NOT l.partial`,
	`SELECT (SELECT string_agg(a.attname, ' ') FROM pg_attribute AS a WHERE a.attrelid = i.indrelid AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]))
	 FROM pg_index AS i WHERE i.indrelid = to_regclass('%s') AND i.indisunique AND i.indpred IS NULL AND i.indexprs IS NULL`,
	`SELECT group_concat(concat(column_name, coalesce(concat(':', sub_part), '')) SEPARATOR ' ') FROM information_schema.statistics
	 WHERE table_schema = database() AND table_name = '%s' AND non_unique = 0 GROUP BY index_name`,
}

// keys returns the columns of each unique key, in alphabetical order.
func (r *Registry) keys(ctx context.Context, table string) ([][]string, error) {
	var all [][]string
	err := r.each(ctx, fmt.Sprintf(uniqueKeys[r.Dialect], table), func(rows *sql.Rows) error {
		var key sql.NullString
		err := rows.Scan(&key)
		all = append(all, slices.Sorted(slices.Values(strings.Fields(key.String))))
		return err
	})
	return all, err
}

func (l Layout) wrongKeys(v *rules.View, keys [][]string) []string {
	want := v.KeyNames()
	if l.Spread(v) == rules.Split {
		want = append(want, partitionColumn)
	}
	slices.Sort(want)
	others := slices.DeleteFunc(slices.Clone(keys), func(key []string) bool { return slices.Equal(key, want) })
	switch {
	case len(others) == len(keys):
		return []string{fmt.Sprintf("SINK042 its primary key must be (%s)", strings.Join(want, ", "))}
	case len(others) > 0 && l.Dialect == MySQL: // ON DUPLICATE KEY UPDATE would change the wrong row
		return []string{fmt.Sprintf("SINK042 it has another unique key (%s): MySQL would add a change to the row with the same values there", strings.Join(others[0], ", "))}
	}
	return nil
}

// each calls do for each row of a query.
func (r *Registry) each(ctx context.Context, query string, do func(*sql.Rows) error) error {
	rows, err := r.DB.QueryContext(ctx, query)
	if err != nil {
		return fmt.Errorf("look at the tables: %w", err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := do(rows); err != nil {
			return fmt.Errorf("look at the tables: %w", err)
		}
	}
	return rows.Err()
}
