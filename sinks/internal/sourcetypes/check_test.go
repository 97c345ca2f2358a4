package sourcetypes_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// pair is a source with the table t, and a target.
type pair struct {
	source
	target *sql.DB
	views  sourcetypes.Views
}

// newPair makes two databases with the collation C and the time zone UTC.
func newPair(t *testing.T, inSource, inTarget string) *pair {
	t.Parallel()
	server := servers.PostgreSQL(t)
	address := server.NewDatabase(t)
	connect(t, address).exec(inTarget)
	p := &pair{source: connect(t, server.NewDatabase(t)), target: openDB(t, address)}
	p.exec(inSource)
	table := p.table("t")
	m := sourcetypes.Mirror{Name: "t", Table: table}
	for i := range table.Columns {
		m.Columns = append(m.Columns, sourcetypes.MirrorColumn{Name: table.Columns[i].Name, Source: &table.Columns[i]})
	}
	p.views.Mirrors = []sourcetypes.Mirror{m}
	p.views.Database = capture.Database{SearchPath: []string{"public"}, TimeZone: "Etc/UTC", Collation: capture.Collation{Provider: "libc", Locale: "POSIX"}}
	return p
}

func (p *pair) check(selects ...sourcetypes.Select) []sourcetypes.Problem {
	p.t.Helper()
	p.views.Selects = selects
	problems, err := sourcetypes.Target{Dialect: sqldialect.PostgreSQL, Sink: "reports"}.Check(p.t.Context(), p.target, p.Conn, p.views)
	require.NoError(p.t, err)
	return problems
}

func view(name, query string, materialized bool) sourcetypes.Select {
	return sourcetypes.Select{View: name, Original: query, Rewritten: query, Materialized: materialized}
}

// judge checks materialized views. One with » must be refused at that place with some text, and the others must pass.
func (p *pair) judge(text string, queries ...string) {
	p.t.Helper()
	for _, query := range queries {
		offset := strings.Index(query, "»")
		problems := p.check(view("v", strings.Replace(query, "»", "", 1), true))
		if offset < 0 {
			assert.Empty(p.t, problems, query)
		} else if assert.NotEmpty(p.t, problems, query) {
			assert.Equal(p.t, offset, problems[0].Offset, "%s: %v", query, problems)
			assert.Contains(p.t, problems[0].Text, text, query)
		}
	}
}

func TestAnotherCollationIsRefusedOnlyWhereItMatters(t *testing.T) {
	p := newPair(t, `CREATE TABLE t (id int PRIMARY KEY, name text, ":odd {(" text, own text COLLATE "und-x-icu", doc jsonb, tags text[])`, "")
	p.judge("", "SELECT max(name), lower(min(name)) FROM t")
	p.views.Database.Collation = capture.Collation{Provider: "icu", Locale: "de"}
	p.judge("TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'de'",
		"SELECT name, count(DISTINCT doc->>'a'), max(id) FROM t WHERE name LIKE 'a%' AND name <> 'b' GROUP BY name ORDER BY 3",
		`SELECT max(own), min(name COLLATE "C"), max(length(substring(name, 2))) AS n FROM t WHERE own < 'b'`,
		"SELECT max(id) AS a, id + 1 AS b, »max(name) AS c FROM t GROUP BY id",
		`SELECT id FROM t WHERE id < 5 AND ":odd {(" »< 'b'`,
		"SELECT id FROM t WHERE name »ILIKE 'ä'",
		"SELECT id FROM t WHERE (id, name) »> (1, 'a')",
		"SELECT id FROM t WHERE name »> ANY (tags)",
		"SELECT id FROM t WHERE »name BETWEEN 'a' AND 'b'",
		"SELECT »upper(doc->>'a') FROM t",
		"SELECT »greatest(name, 'a') FROM t",
		"SELECT name FROM t GROUP BY name »ORDER BY name LIMIT 1",
		"SELECT id FROM t »ORDER BY doc",
		"SELECT name FROM t UNION SELECT 'a' »ORDER BY 1",
		"SELECT rank() OVER (»ORDER BY tags) FROM t",
		"SELECT string_agg(own, ',' »ORDER BY name) FROM t",
		"SELECT »array_agg(DISTINCT name) FROM t",
	)
	_, remedy, _ := strings.Cut(p.check(view("v", "SELECT max(name) FROM t", true))[0].Text, "CREATE DATABASE …")
	p.exec("DROP DATABASE IF EXISTS german WITH (FORCE)")
	p.exec("CREATE DATABASE german" + remedy)
	p.target = openDB(t, servers.PostgreSQL(t).URL("german"))
	p.judge("", "SELECT max(name), lower(min(name)) FROM t")
	p.views.Database.Collation.Version = "2.0"
	p.judge("whose version is 2.0 in the source", "SELECT »max(name) FROM t")

	p.views.Mirrors[0].Table.Column("own").Type.Collation.Version = "1.0"
	p.judge("whose version is 1.0 in the source", "SELECT »max(own) FROM t", "SELECT DISTINCT own FROM t")
}

func TestAnotherTimeZoneIsRefusedOnlyWhereItMatters(t *testing.T) {
	p := newPair(t, "CREATE TABLE t (id int PRIMARY KEY, created timestamptz, local timestamp, born date)", "")
	p.judge("", "SELECT created::date FROM t WHERE created > '2026-01-01'")
	p.judge("DateStyle", "SELECT id FROM t WHERE born > »'01/02/2026'")
	p.views.Database.TimeZone = "Europe/Prague"
	p.judge("Europe/Prague",
		"SELECT date_trunc('day', created, 'Europe/Prague'), (created AT TIME ZONE 'UTC')::date AS d, extract(epoch FROM created) FROM t",
		"SELECT max(created) - min(created) AS span FROM t WHERE created > now() - 2 * interval '24 hours' AND created > '2026-01-01 00:00+01'",
		"SELECT date_trunc('day', local), born::text, extract(year FROM born) FROM t WHERE born > '2026-01-01' AND local < born",
		"SELECT born, created FROM t UNION SELECT local, now() FROM t UNION SELECT NULL, NULL",
		"SELECT id, born FROM t »UNION ALL SELECT id, created FROM t",
		"SELECT created FROM t »EXCEPT (SELECT born FROM t UNION SELECT local FROM t)",
		"SELECT »date_trunc('day', created) FROM t",
		"SELECT »created::date FROM t",
		"SELECT »created::text FROM t",
		"SELECT »extract(hour FROM created) FROM t",
		"SELECT »age(created, created) FROM t",
		"SELECT »jsonb_agg(created) FROM t",
		"SELECT »to_jsonb(t) FROM t",
		"SELECT id FROM t WHERE created »> local",
		"SELECT id FROM t WHERE created > now() »- interval '1 day'",
		"SELECT id FROM t WHERE born > »current_date",
		"SELECT id FROM t WHERE created > »'2026-01-01'",
		"SELECT count(*) OVER (ORDER BY created »RANGE '1 day' PRECEDING) FROM t",
	)
	days := view("days", "SELECT created::date AS d FROM t", false)
	assert.Len(t, p.check(days), 1)
	p.target.SetMaxOpenConns(1)
	_, err := p.target.ExecContext(t.Context(), "SET TimeZone = 'Europe/Prague'")
	require.NoError(t, err)
	assert.Empty(t, p.check(days), "its readers have the source's zone")
	assert.Len(t, p.check(days, view("kept", "SELECT DISTINCT d FROM days", true)), 1)
}

func TestOtherSettingsAreRefusedOnlyWhereTheyMatter(t *testing.T) {
	p := newPair(t, "CREATE TABLE t (id int PRIMARY KEY, name text, born date, span interval, amount numeric, data bytea, ratio float8)", "")
	judge := func(setting, value string, queries ...string) {
		t.Helper()
		p.views.Database.Settings = map[string]string{setting: value}
		p.judge(value, queries...)
	}
	judge("DateStyle", "ISO, DMY", "SELECT born::text, to_date(name, 'DD.MM.YYYY') FROM t", "SELECT »name::date FROM t")
	judge("DateStyle", "German, MDY", "SELECT name::date, to_jsonb(born) FROM t", "SELECT »born::text FROM t", "SELECT »concat(id, born) FROM t")
	judge("IntervalStyle", "iso_8601", "SELECT name::interval, span * 2 AS s FROM t", "SELECT »span::text FROM t", "SELECT »jsonb_agg(span) FROM t")
	judge("IntervalStyle", "sql_standard", "SELECT span + '-1 day -2 hours' AS s FROM t", "SELECT span + »'-1 2:00' AS s FROM t", "SELECT »name::interval FROM t")
	judge("lc_numeric", "de_DE.UTF-8", `SELECT to_char(amount, 'SG9,999.99" GBP"') AS a, to_char(born::timestamp, 'DD') FROM t`,
		"SELECT »to_char(amount, '9G999') FROM t", "SELECT »to_number(name, name) FROM t")
	judge("lc_time", "de_DE.UTF-8", "SELECT to_char(born::timestamp, 'Month') FROM t", "SELECT »to_char(born::timestamp, 'TMMonth') FROM t")
	judge("lc_monetary", "de_DE.UTF-8", "SELECT »to_char(amount, 'L999') FROM t", "SELECT »amount::money FROM t")
	judge("bytea_output", "escape", "SELECT encode(data, 'hex') FROM t", "SELECT »data::text FROM t")
	judge("extra_float_digits", "0", "SELECT ratio::numeric::text FROM t", "SELECT name »|| ratio AS s FROM t")
	judge("server_encoding", "LATIN1", "SELECT md5(convert_to(name, 'LATIN1')), md5(data) AS m, length(name), ascii(name) FROM t ORDER BY name",
		"SELECT »md5(name) FROM t", "SELECT »octet_length(name) FROM t", "SELECT »name::bytea FROM t")
	judge("server_encoding", "WIN1250", "SELECT »ascii(name) FROM t", "SELECT »max(name) FROM t")
	judge("server_encoding", "SQL_ASCII", "SELECT md5(name) FROM t", "SELECT »length(name) FROM t")

	p.views.Database.Settings = map[string]string{"DateStyle": "ISO, DMY"}
	days := view("days", "SELECT name::date FROM t", false)
	assert.Len(t, p.check(days), 1)
	p.target.SetMaxOpenConns(1)
	_, err := p.target.ExecContext(t.Context(), "SET DateStyle = 'ISO, DMY'")
	require.NoError(t, err)
	assert.Empty(t, p.check(days), "its readers have the source's setting")
	assert.Len(t, p.check(days, view("kept", "SELECT DISTINCT name FROM days", true)), 1)
}

func TestATargetWithoutUTF8IsRefusedEvenIfItIsTheSource(t *testing.T) {
	p := newPair(t, "CREATE TABLE t (id int PRIMARY KEY)", "")
	p.exec("DROP DATABASE IF EXISTS latin WITH (FORCE)")
	p.exec("CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'")
	address := servers.PostgreSQL(t).URL("latin")
	p.source = connect(t, address)
	p.target = openDB(t, address)
	problems := p.check()
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0].Text, "ENCODING 'UTF8'")
}

func TestOwnRoutinesAreRefused(t *testing.T) {
	const both = `CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN 2 * $1;`
	p := newPair(t, both+ownTypes+`; CREATE EXTENSION intarray;
		CREATE TABLE t (id int PRIMARY KEY, name varchar(9), cost price, amount numeric, l level, ls level[], mail citext, ids int[]);
		CREATE FUNCTION only_here(int) RETURNS int RETURN 1;
		CREATE FUNCTION lower(varchar) RETURNS text RETURN 'own';
		CREATE FUNCTION round(float8, int) RETURNS numeric RETURN 1;
		CREATE FUNCTION floor(price) RETURNS numeric RETURN 1;
		CREATE FUNCTION label(level) RETURNS text RETURN 'own';
		CREATE CAST (level AS text) WITH FUNCTION label;
		CREATE FUNCTION joined(varchar, varchar) RETURNS text RETURN 'own';
		CREATE OPERATOR || (LEFTARG = varchar, RIGHTARG = varchar, FUNCTION = joined)`,
		both+"CREATE EXTENSION citext; CREATE EXTENSION fuzzystrmatch")
	p.judge("", "SELECT round(amount, 2), upper(name), lower(name::text), cost, l, ls, mail, ARRAY[cost] AS costs FROM t WHERE l > 'low' AND mail = 'a'",
		"SELECT max(l), max(mail) AS m, array_agg(mail) FROM t")
	p.judge("built-in", "SELECT 'ä' AS a, »only_here(id) FROM t", "SELECT »twice(id) FROM t", "SELECT id FROM t WHERE l = 'low'::»level")
	p.judge("the source may use", "SELECT »lower(name) FROM t", "SELECT »floor(cost) FROM t", "SELECT »l::text FROM t", "SELECT name »|| name AS n FROM t")
	p.judge(`CREATE EXTENSION "intarray"`, "SELECT id FROM t WHERE ids »@> ids")
	p.judge("extension fuzzystrmatch", "SELECT »soundex(name) FROM t")
	p.judge("about the target", "SELECT »current_user FROM t", "SELECT »current_setting('a.b') FROM t")
	p.judge("default_text_search_config", "SELECT »to_tsvector(name) FROM t", "SELECT to_tsvector('english', name) FROM t")
	p.judge("default_text_search_config", "SELECT name »@@ 'cat' AS a FROM t", "SELECT name »@@ 'cat'::tsquery AS a FROM t",
		"SELECT to_tsvector('english', name) @@ plainto_tsquery('english', 'cat') AS a FROM t")
	p.judge("enum level", "SELECT id FROM t WHERE l = »'none'")
	p.exec("CREATE FUNCTION abs(varchar) RETURNS text RETURN 'own'")
	p.judge("has the type text in the source", "SELECT abs('1') AS »n FROM t")
	assert.Len(t, p.check(view("a", "SELECT only_here(id) FROM t", false), view("b", "SELECT * FROM a", false)), 1)

	var left int
	require.NoError(t, p.target.QueryRowContext(t.Context(), "SELECT count(*) FROM pg_type WHERE typname LIKE 'waltz%'").Scan(&left))
	assert.Zero(t, left)
}

func TestWhatATargetLacksForAColumnIsRefused(t *testing.T) {
	p := newPair(t, ownTypes+`; CREATE TABLE t (id int PRIMARY KEY, mail citext, name text COLLATE "C", n text COLLATE numbered)`, "")
	p.views.Mirrors[0].Table.Column("name").Type.Collation.Name = "tlh_XX"
	problems := p.check()
	require.Len(t, problems, 2)
	assert.Contains(t, problems[0].Text, `CREATE EXTENSION IF NOT EXISTS "citext"`)
	assert.Contains(t, problems[1].Text, `collation of column "name" of table "public.t"`)
}
