package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
)

// ownSQL is the condition that the catalog row p is neither built in, nor a part of an extension.
const ownSQL = `p.oid >= 16384 AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')`

// typeSQL finds an enum or a domain by its name, or else by the OID to which that is bound.
const typeSQL = `SELECT json_build_object('oid', oid::int8, 'name', json_build_object('schema', nspname, 'name', typname))
FROM (SELECT p.tableoid, p.*, nspname FROM pg_type p JOIN pg_namespace n ON n.oid = typnamespace
	WHERE typname = $1 AND nspname = ANY ($2::name[]) OR p.oid = $3 ORDER BY typname <> $1, array_position($2, nspname) LIMIT 1) p
WHERE typtype = 'e' OR typtype = 'd' AND typcollation IN (0, 100) AND ` + ownSQL

// typeAsColumnSQL stands in for pg_attribute. It has a column of each type.
const typeAsColumnSQL = `(SELECT a.*, t.xmin FROM pg_type t, json_populate_record(NULL::pg_attribute,
	json_build_object('attrelid', t.oid, 'atttypid', t.oid, 'atttypmod', -1, 'attnum', 1, 'attisdropped', false)) a WHERE t.oid = ANY ($1::oid[])) a,`

// calledSQL finds the schema of a function, unless the types of the arguments would decide it.
const calledSQL = `SELECT json_build_object('name', json_build_object('schema', min(nspname::text), 'name', $1::name))
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE proname = $1 AND nspname = ANY ($2::name[])
HAVING count(DISTINCT nspname) = 1 AND bool_and(` + ownSQL + `)`

// functionSQL follows calls by their names, because PostgreSQL does not record those in a quoted body. It does
// not print a body that depends on a table, since that would lock the table.
const functionSQL = `WITH RECURSIVE part (oid, named) AS (
	SELECT p.oid, true FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = %s AND proname = %s
	UNION
	SELECT unnest(ARRAY(SELECT refobjid FROM pg_depend WHERE classid = f.tableoid AND objid = f.oid AND refclassid = classid)
		|| ARRAY(SELECT p.oid FROM regexp_matches(f.prosrc, '([[:alnum:]_$]+)"?[[:space:]]*[(]', 'g') word
			JOIN pg_proc p ON proname IN (word[1]::name, lower(word[1])::name) WHERE ` + ownSQL + `)), false
	FROM part JOIN pg_proc f USING (oid))
SELECT json_build_object('digest', encode(sha256(convert_to(string_agg(definition, ' ' ORDER BY definition COLLATE "C"), 'UTF8')), 'hex'),
	'parts', array_agg(DISTINCT proname), 'aggregate', bool_or(named AND prokind = 'a'), 'mutable', bool_or(provolatile <> 'i' OR definition IS NULL),
	'result', CASE WHEN count(DISTINCT typname) FILTER (WHERE named) = 1 THEN min(typname::text) FILTER (WHERE named) END,
	'unkept', bool_or(named AND proretset OR definition ~*
		'[[:<:]]((now|random|current_setting)[[:space:]]*[(]|(current_date|(current_|local|clock_|statement_|transaction_)time(stamp)?)[[:>:]])'))
FROM part JOIN pg_proc p USING (oid) JOIN pg_type t ON t.oid = prorettype, LATERAL (SELECT prosrc || replace(CASE
	WHEN prokind = 'a' THEN (SELECT concat(pg_get_function_arguments(p.oid), to_jsonb(a) - '{aggtranstype,aggmtranstype,aggsortop}'::text[]) FROM pg_aggregate a WHERE aggfnoid = p.oid)
	WHEN NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND refclassid = 'pg_class'::regclass) THEN pg_get_functiondef(p.oid)
	END, pronamespace::regnamespace || '.', '')) d (definition)`

// FunctionQuery returns a query for the JSON of a [capture.Function]. A target can run it, too.
func FunctionQuery(name capture.TableName) string {
	return fmt.Sprintf(functionSQL, literal(name.Schema), literal(name.Name))
}

// addObject adds what a name means to the catalog, if that is the application's own.
func (c *Conn) addObject(ctx context.Context, s *State, name capture.ObjectName) error {
	schemas := []string{name.Schema}
	if name.Schema == "" {
		schemas = slices.Concat([]string{"pg_catalog"}, s.Database.SearchPath)
	}
	query, args := calledSQL, []any{name.Name, schemas}
	if !name.Call {
		query = typeSQL
		args = append(args, s.Names.TypeOID(name.TableName, s.Publication))
	}
	found, err := collect[capture.Object](ctx, c, query, args...)
	if err != nil || len(found) == 0 {
		return err
	}
	o := found[0]
	o.Written = name
	var as column
	if name.Call {
		err = c.QueryRow(ctx, FunctionQuery(o.Name)).Scan(&o.Function)
	} else {
		err = c.QueryRow(ctx, strings.Replace(columnsSQL, "pg_attribute a,", typeAsColumnSQL, 1), []uint32{o.OID}).Scan(&as)
	}
	o.Column = as.Column
	s.types = append(s.types, as.Types...)
	s.Objects = append(s.Objects, o)
	return err
}

// objectNames returns the names of the types and functions that matter to a state.
func (s *State) objectNames() (names []string) {
	for _, name := range s.objects {
		names = append(names, name.Name)
	}
	for _, o := range s.Objects {
		names = append(names, o.Function.Parts...)
	}
	return names
}
