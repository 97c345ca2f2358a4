package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// merge returns the statements that write the changes of a step into its table.
func (w *writer) merge(t *table) []SQL {
	var all []string
	switch d := "(" + w.changed(t) + ") AS d"; {
	case t.form == stream:
	case t.form == rows:
		all = []string{
			w.remove(t, d, w.col("d", t.count)+" < 0"),
			w.insert(t, nil) + fmt.Sprintf("SELECT %s FROM %s WHERE %s > 0", commas(w.cols("d", t.columns)), d, w.col("d", t.count)),
		}
	case w.Dialect == sqldialect.PostgreSQL:
		inIndexOrder := clause("ORDER BY", ", ", w.cols("", t.find)) // neighbors share pages
		all = []string{w.mergePostgreSQL(t, "("+w.changed(t)+inIndexOrder+") AS d")}
	default:
		if t.flips {
			all = []string{w.noteFlips(t, "d", w.col("s", t.count), d+w.storedRow(t, true))}
		}
		switch all = append(all, w.upsert(t, d)); {
		case t.global:
		case w.Dialect == sqldialect.SQLite:
			all = append(all, fmt.Sprintf("DELETE FROM %s WHERE %s = 0", w.quote(t.name), w.col("", t.count)))
		default:
			all = append(all, w.remove(t, d, w.col("d", t.count)+" <= 0", w.col("s", t.count)+" = 0"))
		}
	}
	return mapped(all, func(s string) SQL { return SQL(s) })
}

// insert returns the beginning of an INSERT of all columns of a step, after some others.
func (w *writer) insert(t *table, before []string) string {
	return fmt.Sprintf("INSERT INTO %s (%s) ", w.quote(t.name), commas(before, w.cols("", t.columns)))
}

// storedRow returns the join of the changes d with their rows s.
func (w *writer) storedRow(t *table, left bool) string {
	match := w.matchBy(t.find, "s", "d", t.identity())
	if w.Dialect != sqldialect.PostgreSQL {
		return w.probe(t, "s", w.index(t, ordered(t.find)), left, match, nil)
	}
	if w.singleRows(t) { // a row that comes is not there yet
		match = append(match, w.col("d", t.count)+" < 0")
	}
	return fmt.Sprintf(" %sJOIN LATERAL (SELECT s.ctid AS waltz_row, %s FROM %s AS s%s LIMIT 1) AS s ON 1 = 1",
		map[bool]string{true: "LEFT "}[left], w.col("s", t.count), w.quote(t.name), where(match...))
}

// singleRows reports whether each group of a step that follows a stream has only one row, as for the
// values of max(id).
func (w *writer) singleRows(t *table) bool {
	if !t.inline || t.form != groups {
		return false
	}
	key := mapped(t.key, t.beforeStream)
	lineage := w.lineage(t.parts[0].items[0].table.parts[0].block)
	return len(lineage) > 0 && every(lineage, func(e *expr) bool { return slices.ContainsFunc(key, e.same) })
}

// remove returns the statement that deletes the rows of some changes.
func (w *writer) remove(t *table, d string, conditions ...string) string {
	return fmt.Sprintf([3]string{
		sqldialect.SQLite:     "DELETE FROM %s WHERE _rowid_ IN (SELECT s._rowid_ FROM %s)",
		sqldialect.PostgreSQL: "DELETE FROM %s WHERE ctid = ANY (ARRAY(SELECT s.waltz_row FROM %s))",
		sqldialect.MySQL:      "DELETE s FROM %[2]s",
	}[w.Dialect], w.quote(t.name), d+w.storedRow(t, false)+where(conditions...))
}

// noteFlips returns the statement that notes which rows appear and disappear. before is a row's count before the change.
func (w *writer) noteFlips(t *table, change, before, from string) string {
	return string(w.note(t, fmt.Sprintf("SELECT CASE WHEN %s IS NULL THEN 1 ELSE -1 END, %s FROM %s WHERE %[1]s IS NULL OR %[1]s + %[4]s = 0",
		before, commas(w.cols(change, t.with(value))), from, w.col(change, t.count))))
}

// assignments returns the SET of a group whose row is old, for the change change.
func (w *writer) assignments(t *table, old, change string) []string {
	return mapped(t.with(counter, lookedUp), func(c *column) string {
		to, value := w.col("", c), w.col(change, c)
		if w.Dialect == sqldialect.MySQL {
			to = w.col(old, c)
		}
		if c.role == counter {
			value = w.col(old, c) + " + " + value
		}
		if w.Dialect == sqldialect.SQLite && c.sum && c.typ.kind == integer { // + would go on with a floating-point number, where sum fails
			value = fmt.Sprintf("CASE typeof(%s) WHEN 'real' THEN abs(-9223372036854775807 - (%s IS NOT NULL)) ELSE %[1]s END", value, w.col(old, c))
		}
		return to + " = " + value
	})
}

// mergePostgreSQL returns one statement that finds each group once, and deletes, updates or inserts it.
func (w *writer) mergePostgreSQL(t *table, d string) string {
	name, count := w.quote(t.name), w.col("m", t.count)
	gone, stays := "", "m.waltz_row IS NOT NULL"
	if !t.global {
		gone = fmt.Sprintf(" gone AS (DELETE FROM %s WHERE ctid = ANY (ARRAY(SELECT m.waltz_row FROM m WHERE m.waltz_before + %s = 0))),", name, count)
		stays = "m.waltz_before + " + count + " <> 0"
	}
	if t.flips {
		gone += " flips AS (" + w.noteFlips(t, "m", "m.waltz_before", "m") + "),"
	}
	return fmt.Sprintf("WITH m AS MATERIALIZED (SELECT s.waltz_row, %s AS waltz_before, %s FROM %s%s),%s changed AS (UPDATE %s AS s SET %s FROM m WHERE s.ctid = m.waltz_row AND %s) %sSELECT %s FROM m WHERE m.waltz_row IS NULL AND %s > 0",
		w.col("s", t.count), commas(w.completed(t, true)), d, w.storedRow(t, true), gone, name, commas(w.assignments(t, "s", "m")), stays,
		w.insert(t, nil), commas(w.cols("m", t.columns)), count)
}

// upsert returns the statement that adds changes to their groups. Without a unique key, it finds
// the number of each row first.
func (w *writer) upsert(t *table, d string) string {
	var id, found []string
	if !w.uniqueKey(t) {
		id = []string{[3]string{sqldialect.SQLite: "_rowid_", sqldialect.MySQL: "waltz_id"}[w.Dialect]}
		found, d = []string{"s." + id[0]}, d+w.storedRow(t, true)
	}
	query := fmt.Sprintf("SELECT %s FROM %s", commas(slices.Concat(found, w.completed(t, true))), d)
	if w.Dialect == sqldialect.SQLite {
		return w.insert(t, id) + query + " WHERE true ON CONFLICT DO UPDATE SET " + commas(w.assignments(t, w.quote(t.name), "excluded"))
	}
	if !w.primary(t) || len(t.with(lookedUp)) > 0 { // without it, MariaDB runs a lookup again for the UPDATE, with another row
		query += unlimited
	}
	return w.insert(t, id) + "SELECT * FROM (" + query + ") AS m ON DUPLICATE KEY UPDATE " + commas(w.assignments(t, w.quote(t.name), "m"))
}

// Guarded returns a statement of [Step.Merge] as it must run: an upsert fails at a conflict in a unique index
// that was added by hand. Plans lack that guard, because earlier releases must find their own statements there.
func (s SQL) Guarded() SQL {
	table, rest, _ := strings.Cut(strings.TrimPrefix(string(s), "INSERT INTO "), " (")
	columns, _, _ := strings.Cut(rest, ") ")
	const sqlite, mysql = " DO UPDATE SET ", " ON DUPLICATE KEY UPDATE "
	at := max(strings.LastIndex(string(s), sqlite+`"waltz_count" = `+table), strings.LastIndex(string(s), mysql+table))
	if at < 0 {
		return s
	}
	insert, update := string(s[:at]), string(s[at:])

	// A group is found by the number of its row, or else by the columns that are not assigned.
	key := only(strings.Split(columns, ", "), func(column string) bool { return !strings.Contains(update, column+" = ") })
	if key[0] == "_rowid_" || key[0] == "waltz_id" {
		key = key[:1]
	}

	if strings.HasPrefix(update, sqlite) {
		return SQL(insert + " (" + commas(key) + ")" + update)
	}
	count := table + ".`waltz_count` + m.`waltz_count`"
	return SQL(insert + strings.Replace(update, count, sqldialect.GuardUpsert(count, table, key, sqldialect.Inserted), 1))
}
