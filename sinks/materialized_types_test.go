package sinks

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// docsFile has a table with JSON and bytes.
const docsFile = `sink: docs
target: sqlite:///nowhere.db
source:
  record:
    docs: [{ id: int64, name: "text(20)?", doc: "json?", data: "bytes?" }]
    gone: [{ id: int64 }]
views:
  - table: docs
    key: { id: r.id }
    rules:
      - { each: { r: d.gone }, delete: true, missing: ignore, continue: true }
      - { each: { r: d.docs }, set: { name: r.name, doc: r.doc, data: r.data } }
derived:
`

func docsWith(views ...string) string {
	return docsFile + strings.TrimPrefix(stockWith(views...), stockFile)
}

// write replaces some rows of docsFile, deletes others, and compares.
func (s *judgedSink) write(docs []stockRow, gone ...int) {
	s.Helper()
	keys := []stockRow{}
	for _, id := range gone {
		keys = append(keys, stockRow{"id": id})
	}
	s.apply([]waltz.Transaction{jsonTransaction(stockChange{"docs": append([]stockRow{}, docs...), "gone": keys})})
}

func onPostgreSQLOnly(t *testing.T) string {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	return servers.PostgreSQL(t).NewDatabase(t)
}

// On MySQL, a text out of CAST or JSON has another collation than the tables.
func TestMaterializedTextsOfOtherCollations(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	const cast, sku = "CAST(name AS char(20))", "json_unquote(json_extract(d.doc, '$.sku'))"
	views := []string{
		"names: SELECT id, " + cast + " AS name FROM docs",
		"marks: SELECT id, CASE WHEN name = 'ann' THEN '😀' ELSE '😁' END AS mark FROM docs",
		"sizes: SELECT count(*) AS n, max(id) AS id FROM docs GROUP BY " + cast,
		"spelled: SELECT " + cast + " AS name, count(*) AS n FROM docs WHERE id < 3 GROUP BY 1",
		"ends: SELECT min(" + cast + ") AS name, count(DISTINCT " + cast + ") AS n FROM docs WHERE id < 3",
		"placed: SELECT id, count(*) OVER (PARTITION BY " + cast + ") AS n FROM docs",
		"best: SELECT " + cast + " AS name FROM docs ORDER BY id LIMIT 1",
		"skus: SELECT DISTINCT " + sku + " AS sku FROM docs d WHERE id = 1",
		"seen: SELECT p.id, count(*) AS n FROM docs d JOIN docs p ON p.name = " + sku + " GROUP BY p.id",
		"known: SELECT id FROM docs p WHERE name IN (SELECT " + cast + " FROM docs WHERE id > 2)",
	}
	if !dbtest.IsMySQL() { // it has no index on JSON
		views = append(views, "quoted: SELECT a.id, b.id AS other FROM docs a LEFT JOIN docs b ON json_extract(a.doc, '$.sku') = json_extract(b.doc, '$.sku')")
	}
	s := startJudged(t, servers.MariaDB(t).NewDatabase(t), docsWith(views...), 1)
	doc := func(id int, name, sku string) stockRow {
		return stockRow{"id": id, "name": name, "doc": stockRow{"sku": sku}}
	}
	s.write([]stockRow{doc(1, "ann", "ann"), doc(3, "Bogotá", "Bogota"), doc(4, "Bogota", "Ann")})
	s.has("sizes", "1 1, 2 4")
	s.write([]stockRow{doc(1, "Ann", "ann "), doc(5, "ANN", "ann")})
	s.has("spelled", `"Ann" 1`)
	s.has("skus", `"ann "`)
	s.write([]stockRow{doc(2, "Änn", "Bogotá")}, 1, 3)
	s.has("spelled", `"Änn" 1`)
	s.write([]stockRow{doc(1, "Bogotá", "Änn")})
	s.allLively()
}

// SQLite converts a text or a number if it is compared with a column, but not with an expression.
// It also treats each value by its own type, and JSON by where it comes from.
func TestMaterializedAffinities(t *testing.T) {
	t.Parallel()
	const pairs = "SELECT a.id, b.id AS other FROM docs a LEFT JOIN docs b ON "
	s := startJudged(t, "sqlite://"+t.TempDir()+"/docs.db", docsWith(
		"to_number: "+pairs+"b.id = json_extract(a.doc, '$.n')",
		"trimmed: "+pairs+"trim(b.name) = a.id",
		"to_text: "+pairs+"b.name = a.id + 0",
		"any_to_text: "+pairs+"b.name = json_extract(a.doc, '$.n')",
		"below: SELECT a.id, k FROM docs a JOIN (SELECT DISTINCT id + 0 AS k FROM docs) x ON a.name < x.k",
		"united: SELECT a.id FROM docs a JOIN (SELECT id AS k FROM docs UNION ALL SELECT id FROM docs) x ON trim(a.name) = x.k",
		"members: SELECT a.id, b.id AS other FROM docs a, json_each(a.doc) j JOIN docs b ON b.name = j.value",
		"listed: SELECT id FROM docs WHERE name IN (SELECT id + 0 FROM docs)",
		"numbered: SELECT id FROM (SELECT id, name, row_number() OVER (PARTITION BY id % 2 ORDER BY id) AS r FROM docs) x WHERE name <= r",
		"halves: SELECT id % 2 AS odd, sum(CASE WHEN id < 7 THEN 1 ELSE 0.5 END) / 2 AS half FROM docs GROUP BY 1",
		"nested: SELECT json_array(x, coalesce(x, 0), json(x)) AS list FROM (SELECT json_object('id', id) AS x FROM docs) y",
		"ends: SELECT id FROM docs GROUP BY id HAVING max(name) <> 7 AND min(id) <> '2'",
	), 1)
	doc := func(id int, name string, n any) stockRow {
		return stockRow{"id": id, "name": name, "doc": stockRow{"n": n}}
	}
	s.write([]stockRow{doc(1, "7", "2"), doc(2, "07", 7), doc(3, "2", "2x")})
	s.write([]stockRow{doc(7, "1", "07"), doc(10, "10", 1)})
	s.write([]stockRow{doc(3, "3", "10")}, 1)
	s.allLively()
}

// A value of any type may be too long for an index of PostgreSQL.
func TestMaterializedLongValues(t *testing.T) {
	s := startJudged(t, onPostgreSQLOnly(t), docsWith(
		"messages: SELECT count(DISTINCT doc #>> '{a,b}') AS n, md5(max(doc #>> '{a,b}')) AS last FROM docs",
		"wholes: SELECT count(DISTINCT doc) AS docs, count(DISTINCT doc -> 'a') AS parts, count(DISTINCT data) AS data FROM docs",
		"arrays: SELECT md5(max(ARRAY[doc ->> 'a'])::text) AS last, count(DISTINCT lower(doc['a']::text)) AS n FROM docs",
		"lists: SELECT count(DISTINCT list) AS n FROM (SELECT string_agg(doc::text, '') AS list FROM docs GROUP BY name) x",
		"twins: SELECT a.id, b.id AS other FROM docs a JOIN docs b ON b.doc = a.doc",
		"copies: SELECT a.id, b.id AS other FROM docs a JOIN docs b ON b.data = a.data",
		"parts: SELECT a.id, b.id AS other FROM docs a JOIN docs b ON b.doc -> 'a' = a.doc -> 'a'",
		"padded: SELECT a.id, b.id AS other FROM docs a JOIN docs b ON CAST(a.name AS char(300)) = CAST(b.name || ' ' AS varchar)",
		"objects: SELECT md5(jsonb_object_agg(id, doc)::text) AS all_docs FROM docs",
		"built_in: SELECT id, bit_count(data) AS bits, jsonb_set(doc, '{a}', '1') AS doc, sum(min_scale(id)) OVER (PARTITION BY id) AS scale FROM docs",
	), 1)
	doc := func(id, seed int) stockRow {
		var long strings.Builder // it can't be compressed
		for i := range 100 {
			fmt.Fprintf(&long, "%x", sha256.Sum256(fmt.Append(nil, seed, i)))
		}
		return stockRow{"id": id, "name": fmt.Sprint(id), "doc": stockRow{"a": stockRow{"b": long.String()}}, "data": long.String()}
	}
	s.write([]stockRow{doc(1, 1), doc(2, 1), doc(3, 2)})
	s.has("wholes", "2 2 2")
	s.write([]stockRow{doc(2, 3)}, 3)
	s.allLively()
}

func TestMaterializedSumOfUnsignedNumbers(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	s := startJudged(t, servers.MariaDB(t).NewDatabase(t), docsWith(
		"sums: SELECT sum(n) AS n, max(id) AS id FROM (SELECT DISTINCT id, CAST(id AS unsigned) AS n FROM docs) x",
	), 1)
	s.write([]stockRow{{"id": 2}, {"id": 3}})
	s.write(nil, 3)
	s.has("sums", "2 2")
}

// immutableQuery gives the lines of the compiler's list of functions.
const immutableQuery = `SELECT proname || ' ' || arguments || ' ' || CASE count(DISTINCT result) WHEN 1 THEN min(result) ELSE 'other' END AS line
FROM pg_proc JOIN pg_type AS t ON t.oid = prorettype,
LATERAL (SELECT n::text FROM generate_series(pronargs - pronargdefaults, pronargs::int) AS n WHERE provariadic = 0
	UNION ALL SELECT 'any' WHERE provariadic <> 0) AS a (arguments),
LATERAL (SELECT CASE
	WHEN typname IN ('int2', 'int4', 'int8') THEN 'integer'
	WHEN typname IN ('float4', 'float8') THEN 'float'
	WHEN typname IN ('date', 'timestamp', 'timestamptz') THEN 'moment'
	WHEN typname IN ('bool', 'text') THEN typname::text
	WHEN typname IN ('json', 'xml', '_xml', 'jsonpath') OR typcategory = 'G' THEN 'incomparable'
	WHEN typname = 'numeric' OR typlen > 0 AND typtype = 'b' THEN 'short'
	ELSE 'other' END) AS r (result)
WHERE pronamespace = 'pg_catalog'::regnamespace AND proname ~ '^[a-z]'
	AND NOT ARRAY['internal', 'cstring']::regtype[]::oid[] && (proargtypes::oid[] || prorettype)
GROUP BY proname, arguments HAVING bool_and(provolatile = 'i' AND prokind = 'f' AND NOT proretset)`

// The list is that of PostgreSQL 15. Later releases may have more functions, and may have dropped some.
func TestMaterializedImmutableFunctions(t *testing.T) {
	r := newReport(t, onPostgreSQLOnly(t))
	list, err := os.ReadFile("../internal/matview/ivm/immutable.txt")
	require.NoError(t, err)
	listed := strings.Split(strings.TrimSpace(string(list)), "\n")
	if r.ask("SELECT current_setting('server_version_num')::int / 10000") == "15" {
		require.Equal(t, strings.Join(listed, ";"), r.ask(`SELECT string_agg(line, ';' ORDER BY line COLLATE "C") FROM (`+immutableQuery+") AS x"))
	}
	changing := r.ask("SELECT string_agg(proname || ' ' || pronargs || ' ', ';') FROM pg_proc WHERE provolatile <> 'i'")
	for function := range strings.SplitSeq(changing, ";") {
		require.False(t, slices.ContainsFunc(listed, func(line string) bool { return strings.HasPrefix(line, function) }), function)
	}
}

// SQLite embeds a key of GROUP BY in JSON if it is JSON, and quotes it if it is a text.
func TestMaterializedKeysStayJSON(t *testing.T) {
	t.Parallel()
	const key = "json_extract(doc, '$.k')"
	s := startJudged(t, "sqlite://"+t.TempDir()+"/docs.db", docsWith(
		"extracted: SELECT json_object('k', "+key+", 'n', count(*)) AS o FROM docs GROUP BY "+key,
		"built: SELECT json_array(json_array(name), coalesce(doc -> 'k', 0)) AS o FROM docs GROUP BY json_array(name), doc -> 'k'",
		"filtered: SELECT count(*) AS n FROM docs GROUP BY "+key+" HAVING json_quote("+key+") LIKE '[%'",
		"outside: SELECT json_array(k) AS o FROM (SELECT "+key+" AS k FROM docs GROUP BY 1) x",
	), 1)
	doc := func(id int, k any) stockRow { return stockRow{"id": id, "name": "a", "doc": stockRow{"k": k}} }
	s.write([]stockRow{doc(1, []int{1}), doc(2, stockRow{"a": 1}), doc(3, "[2]"), doc(4, 5), doc(5, nil)})
	s.write([]stockRow{doc(1, "[1]"), doc(3, []int{2}), doc(6, []int{3})})
	s.allLively()
}

// SQLite quotes the JSON of a subquery, unless json() is around it.
func TestMaterializedSubqueriesGiveNoJSON(t *testing.T) {
	t.Parallel()
	const all = "(SELECT json_array(count(*)) FROM docs)"
	s := startJudged(t, "sqlite://"+t.TempDir()+"/docs.db", docsWith(
		"quoted: SELECT json_object('all', "+all+") AS o FROM docs WHERE id = 1",
		"nested: SELECT json_object('all', json("+all+")) AS o FROM docs WHERE id = 1",
		"chosen: SELECT json_array(coalesce("+all+", json_array()), CASE WHEN id > 1 THEN "+all+" END) AS o FROM docs",
		"grouped: SELECT json_object('all', "+all+", 'n', count(*)) AS o FROM docs GROUP BY name",
		"correlated: SELECT json_array((SELECT json_array(count(*)) FROM docs b WHERE b.id < a.id)) AS o FROM docs a",
		"passed: SELECT json_array(x) AS o FROM (SELECT (SELECT json_array(count(*)) FROM docs b WHERE b.id < a.id) AS x FROM docs a) y",
		"looked_up: SELECT json_quote((SELECT b.doc -> 'k' FROM docs b WHERE b.id = a.id + 1)) AS o FROM docs a",
		"highest: SELECT json_array((SELECT max(json_array(b.id)) FROM docs b WHERE b.name = a.name)) AS o FROM docs a",
	), 1)
	doc := func(id int) stockRow { return stockRow{"id": id, "name": "a", "doc": stockRow{"k": []int{id}}} }

	s.write([]stockRow{doc(1), doc(2)})
	s.write([]stockRow{doc(3), doc(4)}, 2)

	s.has("quoted", `"{"all":"[3]"}"`)
	s.has("nested", `"{"all":[3]}"`)
	s.allLively()
}
