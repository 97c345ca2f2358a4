package sourcetypes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

// checkSource asks the source whether it would understand a SELECT as the target does.
func (c *checker) checkSource(ctx context.Context, i int, v *compiled) error {
	tx, err := c.source.BeginTx(ctx, pgx.TxOptions{AccessMode: pgx.ReadOnly})
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	defer func() { _ = tx.Rollback(ctx) }() // it has only read
	if err := c.checkOverloads(ctx, tx, c.Selects[i], v); err != nil {
		return fmt.Errorf("read the source's functions: %w", err)
	}
	if err := c.checkResult(ctx, tx, i, v); err != nil {
		return fmt.Errorf("describe view %s: %w", c.Selects[i].View, err)
	}
	return nil
}

// overload is a function, an operator or a cast of the source that is not built in.
type overload struct {
	Name      string
	Identity  string
	Extension string
	Visible   bool
	Types     []string // of its arguments, with base types for domains, and "" for any type; a cast also has its result
}

var overloadsQuery = fmt.Sprintf(`WITH RECURSIVE base (oid, type) AS (
	SELECT oid, typbasetype FROM pg_type WHERE typtype = 'd'
	UNION ALL SELECT b.oid, t.typbasetype FROM base b JOIN pg_type t ON t.oid = b.type AND t.typtype = 'd')
SELECT r.name::text, (pg_identify_object(r.class, r.oid, 0)).identity, coalesce(%s::text, ''), r.schema IS NULL OR n.nspname = ANY ($2::text[]),
	ARRAY(SELECT CASE t.typtype WHEN 'p' THEN '' ELSE t.typname::text END FROM unnest(r.types) WITH ORDINALITY AS a (oid, n)
		JOIN pg_type t ON t.typtype <> 'd' AND (t.oid = a.oid OR t.oid IN (SELECT type FROM base WHERE base.oid = a.oid)) ORDER BY a.n)
FROM (SELECT tableoid AS class, oid, proname AS name, pronamespace AS schema, proargtypes::oid[] AS types FROM pg_proc
	UNION ALL SELECT tableoid, oid, oprname, oprnamespace, ARRAY[oprleft, oprright] FROM pg_operator
	UNION ALL SELECT tableoid, oid, '%s', NULL, ARRAY[castsource, casttarget] FROM pg_cast) AS r
LEFT JOIN pg_namespace n ON n.oid = r.schema
WHERE r.oid >= %d AND r.name = ANY ($1::text[])`, extensionOf, conversion, firstUserOID)

// checkOverloads reports the calls for which the source may choose another routine than the target.
func (c *checker) checkOverloads(ctx context.Context, source pgx.Tx, s Select, v *compiled) error {
	var names []string
	for _, use := range v.calls {
		names = append(names, use.Name)
	}
	rows, err := source.Query(ctx, overloadsQuery, names, append([]string{builtIn}, c.Database.SearchPath...))
	if err != nil {
		return err
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[overload])
	if err != nil {
		return err
	}
	for _, use := range v.calls {
		if use.hidden || !use.BuiltIn && use.Extension == "" {
			continue
		}
		qualified := strings.Contains(strings.ToLower(s.Original), "."+use.Name)
		same := func(o overload) bool {
			return o.Name == use.Name && o.Extension == use.Extension && (o.Visible || qualified)
		}
		if use.Extension != "" && !slices.ContainsFunc(all, same) {
			c.report(s, use.at, "the target takes %s from the extension %s, which the source does not have in its search_path: give both the same extensions", use.Name, use.Extension)
		}
		for _, o := range all {
			if o.Visible && (o.Extension == "" || o.Extension != use.Extension) && o.fits(use, v.types) {
				c.report(s, use.at, "for %s, the source may use %s, which the target does not use: %s", use.at, o.Identity, o.remedy())
			}
		}
	}
	return nil
}

func (o overload) remedy() string {
	if o.Extension != "" {
		return fmt.Sprintf("run CREATE EXTENSION %s; in the target, in its search_path", postgres.Quote(o.Extension))
	}
	return "write what it does with built-in functions, or cast the arguments to types that it does not take"
}

// fits reports whether a routine suits the arguments of a call at least as well as the one that the target has chosen.
func (o overload) fits(use call, types map[pgtree.OID]string) bool {
	args := use.args
	if use.Name == conversion {
		args = []*pgtree.Node{use.args[0], use.node}
	}
	if o.Name != use.Name || len(o.Types) != len(args) {
		return false
	}
	for i, arg := range args {
		written := arg.Written()
		if use.Name == conversion {
			written = arg
		}
		convertible := written != arg && (o.Types[i] == "" || o.Types[i] == types[arg.Type()])
		if o.Types[i] != types[written.Type()] && !convertible {
			return false
		}
	}
	return true
}

// checkResult compares the types of a view's columns with those that the source gives them.
func (c *checker) checkResult(ctx context.Context, source pgx.Tx, i int, v *compiled) error {
	s := c.Selects[i]
	views := xslices.Map(c.Selects[:i+1], Select.Written)
	query := plain.Bind(postgres, "", views[i].Reads(views[:i]), views[i])
	path := strings.Join(postgres.QuoteAll(c.Database.SearchPath), ", ")
	// No row is read, so a policy must not fail the statement.
	if _, err := source.Exec(ctx, "SELECT set_config('search_path', $1, true), set_config('row_security', 'on', true)", path); err != nil {
		return err
	}
	described, failed := c.source.PgConn().Prepare(ctx, "", query, nil)
	refused, err := refusalOf(failed, query)
	if refused != nil {
		c.report(s, spot{word: refused.word}, "the source refuses the SELECT: %s%s", refused.message, refused.remedy(": correct the SELECT"))
	}
	if failed != nil {
		return err
	}
	var ids []uint32
	for _, field := range described.Fields {
		ids = append(ids, field.DataTypeOID)
	}
	// An array of a domain is named like that of its base type.
	const namesQuery = `SELECT ARRAY(SELECT coalesce('_' || b.typname, t.typname) FROM unnest($1::oid[]) WITH ORDINALITY AS a (oid, n)
		JOIN pg_type t ON t.oid = a.oid LEFT JOIN pg_type e ON e.oid = t.typelem
		LEFT JOIN pg_type b ON b.oid = e.typbasetype ORDER BY a.n)::text[]`
	var wanted []string
	if err := source.QueryRow(ctx, namesQuery, ids).Scan(&wanted); err != nil {
		return err
	}
	var found []string
	err = c.read(ctx, &found, fmt.Sprintf(`SELECT json_agg(t.typname ORDER BY a.attnum) FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		WHERE a.attrelid = '%s'::regclass AND a.attnum > 0`, v.name))
	if err != nil {
		return err
	}
	if len(found) != len(wanted) {
		c.report(s, spot{word: "*"}, "the SELECT has %d columns in the source, and would have %d in the target: name the columns", len(wanted), len(found))
		return nil
	}
	for n, field := range described.Fields {
		if have := c.readable(found[n]); have != wanted[n] {
			c.report(s, spot{column: field.Name}, "column %q has the type %s in the source, and would have %s in the target: cast it to a built-in type", field.Name, wanted[n], have)
		}
	}
	return nil
}
