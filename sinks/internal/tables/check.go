package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Check returns an error if the database can't take the sink: if its rules have changed without a new
// version, if somebody else uses its names, if the database refuses the SQL of its views, or if tables
// that the user creates are not as the sink needs them. It changes nothing.
func (r *Registry) Check(ctx context.Context, l Layout) error {
	if err := errors.Join(r.refusal(ctx, l), r.known(ctx)); err != nil {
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
		keys, err := r.catalog().UniqueKeys(ctx, l.Table(v))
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
	return errors.Join(r.crashSafe(ctx, l), r.unlessUpgrade(ctx, l, r.checkSteps(ctx, l)))
}

// unsafeTable returns a row if a table is not crash-safe: what it is, and what changes that.
var unsafeTable = [3]string{
	sqldialect.PostgreSQL: `SELECT 'UNLOGGED', 'SET LOGGED' FROM pg_class WHERE oid = to_regclass('%s') AND relpersistence = 'u'`,
	sqldialect.MySQL: `SELECT engine, 'ENGINE=InnoDB' FROM information_schema.tables
	 WHERE table_schema = database() AND table_name = '%s' AND engine <> 'InnoDB'`,
}

// crashSafe returns an error if a table would no longer fit its mark after a crash (I7). PostgreSQL
// empties an unlogged table then, and MyISAM keeps what should be rolled back.
func (r *Registry) crashSafe(ctx context.Context, l Layout) error {
	if r.Dialect == sqldialect.SQLite {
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

func (r *Registry) columns(ctx context.Context, table string) (map[string]sqlcatalog.Column, error) {
	found, err := r.catalog().Columns(ctx, "", table)
	all := map[string]sqlcatalog.Column{}
	for _, c := range found {
		all[c.Name] = c
	}
	return all, err
}

func (l Layout) wrongColumns(v *rules.View, found map[string]sqlcatalog.Column) []string {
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
		case !l.accepts(&wanted, i, is.Declared):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has type %s, want %s", c.Name, is.Declared, want))
		case !c.Type.Null && !is.NotNull:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s must be NOT NULL", c.Name))
		case c.Default != nil && !is.HasDefault:
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has no DEFAULT", c.Name))
		case c.Type.Kind == schema.Text && !slices.Contains(bytewise[l.Dialect], is.CollationID):
			wrong = append(wrong, fmt.Sprintf("SINK041 column %s has collation %s, want %s", c.Name, is.CollationID, strings.Join(bytewise[l.Dialect], " or ")))
		}
	}
	return wrong
}

// bytewise has the collations that compare texts byte by byte, with their spaces. In SQLite, only those
// of keys are known.
var bytewise = [3][]string{{""}, {"C", "POSIX"}, {"utf8mb4_nopad_bin", "utf8mb4_0900_bin"}}

var displayWidth = regexp.MustCompile(`^((?:big|tiny)?int)\(\d+\)$`)

// plainType returns a type in one of the forms in which databases write it.
func plainType(d sqldialect.Dialect, kind string) string {
	kind = displayWidth.ReplaceAllString(strings.ToLower(kind), "$1")
	kind = strings.ReplaceAll(kind, `"`, "") // of the type of an extension
	switch {
	case d == sqldialect.PostgreSQL && strings.HasPrefix(kind, "varchar"):
		return "character varying" + strings.TrimPrefix(kind, "varchar")
	case d == sqldialect.PostgreSQL && kind == "timestamptz":
		return "timestamp with time zone"
	case d == sqldialect.MySQL && kind == "boolean":
		return "tinyint"
	case d == sqldialect.MySQL && kind == "json": // MariaDB has no such type
		return "longtext"
	}
	return kind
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
	case len(others) > 0 && l.Dialect == sqldialect.MySQL: // ON DUPLICATE KEY UPDATE would change the wrong row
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
