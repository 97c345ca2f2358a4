package pgsource

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// routinesSQL returns the functions with a name, and all that they may call. It follows calls by their names, because
// PostgreSQL does not record those in a quoted body.
const routinesSQL = `WITH RECURSIVE part (oid, named) AS (
	SELECT p.oid, true FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = %s AND proname = %s
	UNION
	SELECT unnest(ARRAY(SELECT p.oid FROM pg_proc p WHERE ` + ownSQL + ` AND proname = ANY (ARRAY(
		SELECT proname FROM pg_depend JOIN pg_proc ON oid = refobjid WHERE classid = f.tableoid AND objid = f.oid AND refclassid = classid
		UNION ALL
		SELECT unnest(word || lower(word[1]))::name FROM regexp_matches(f.prosrc, '([[:alnum:]_$]+)"?[[:space:]]*[(]', 'g') word)))), false
	FROM part, LATERAL (SELECT tableoid, oid, prosrc FROM pg_proc WHERE oid = part.oid OFFSET 0) f)
SELECT coalesce(json_agg((SELECT json_build_object('Named', named, 'Name', proname, 'Schema', pronamespace::regnamespace,
	'Aggregate', prokind = 'a', 'Immutable', provolatile = 'i', 'Rows', proretset, 'Body', prosrc,
	'Result', (SELECT typname FROM pg_type WHERE oid = prorettype), 'Language', (SELECT lanname FROM pg_language WHERE oid = prolang),
	'Head', CASE WHEN prokind = 'a' THEN (SELECT concat(pg_get_function_arguments(p.oid), to_jsonb(a) - '{aggtranstype,aggmtranstype,aggsortop}'::text[])
			FROM pg_aggregate a WHERE aggfnoid = p.oid)
		WHEN NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND refclassid = 'pg_class'::regclass)
		THEN split_part(pg_get_functiondef(p.oid), 'AS $function', 1) END)
	FROM pg_proc p WHERE p.oid = part.oid)), '[]')::text FROM part`

// routine is a row of pg_proc.
type routine struct {
	Name, Schema, Result, Language string
	Aggregate, Immutable, Rows     bool

	Named bool   // by the view itself
	Head  string // the definition without a quoted body; "" if printing it would lock a table
	Body  string
}

// readsSession matches the lower-case text of a routine that is wrongly declared immutable.
var readsSession = regexp.MustCompile(`\b((now|random|gen_random_uuid|current_setting) \(|(current_date|(current_|local|clock_|statement_|transaction_)time(stamp)?)\b)`)

// DescribeFunction describes the functions with a name. ask runs a query for one value, in the source or in a target.
func DescribeFunction(name capture.TableName, ask func(query string, into *string) error) (f capture.Function, _ error) {
	var answer string
	if err := ask(fmt.Sprintf(routinesSQL, literal(name.Schema), literal(name.Name)), &answer); err != nil {
		return f, err
	}
	var routines []routine
	if err := json.Unmarshal([]byte(answer), &routines); err != nil {
		return f, err
	}
	var texts, results []string
	var code string // all texts so far, in lower case; a call in a comment is not among them
	called := func(r routine) bool { return r.Named || strings.Contains(code, strings.ToLower(r.Name)) }
	for i := slices.IndexFunc(routines, called); i >= 0; i = slices.IndexFunc(routines, called) {
		r := routines[i]
		routines = slices.Delete(routines, i, i+1)
		text := r.text()
		texts = append(texts, text)
		code += strings.ToLower(text)
		f.Parts = append(f.Parts, r.Name)
		f.Mutable = f.Mutable || !r.Immutable || r.Head == ""
		if r.Named {
			results = append(results, r.Result)
			f.Aggregate = f.Aggregate || r.Aggregate
			f.Unkept = f.Unkept || r.Rows
		}
	}
	if len(distinct(results)) == 1 {
		f.Result = results[0]
	}
	f.Unkept = f.Unkept || readsSession.MatchString(code)
	f.Parts = distinct(f.Parts)
	f.Digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, distinct(texts))))
	return f, nil
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// text returns the definition in a form that is the same in source and target.
func (r routine) text() string {
	head := strings.NewReplacer(r.Schema+".", "", "public.", "").Replace(r.Head) // search_path decides whether they are printed
	if r.Language == "sql" || r.Language == "plpgsql" {
		return unformatted(head + r.Body)
	}
	return unformatted(head) + r.Body
}

// unformatted returns SQL without its comments, its layout, the case of its words, and a last semicolon.
func unformatted(sql string) string {
	inOperator := func(t sqllex.Token) bool { return strings.Trim(t.Text, "+-*/<>=~!@#%^&|`?") == "" }
	var out strings.Builder
	var last sqllex.Token
	for _, t := range sqllex.Scan(sqldialect.PostgreSQL, sql) {
		if last.End() < t.Start || !inOperator(last) || !inOperator(t) {
			out.WriteByte(' ')
		}
		if t.Kind == sqllex.Word && utf8.RuneCountInString(t.Text) == len(t.Text) { // PostgreSQL folds only ASCII
			t.Text = strings.ToLower(t.Text)
		}
		out.WriteString(t.Text)
		last = t
	}
	return strings.TrimSuffix(out.String(), " ;") + " "
}
