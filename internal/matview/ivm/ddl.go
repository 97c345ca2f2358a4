package ivm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// create adds the statements that create the tables of a step. The database finds the types of their columns.
func (w *writer) create(s *Step, t *table, definition string) {
	add := func(name, prefix, options, columns, from string) {
		s.Tables = append(s.Tables, name)
		s.Create = append(s.Create, w.lenient(t)+fmt.Sprintf("CREATE %sTABLE IF NOT EXISTS %s%s AS SELECT %s FROM %s AS x LIMIT 0", prefix, w.quote(name), options, columns, from))
	}
	from := "(" + definition + ")"
	if t.form != stream {
		options := ""
		switch {
		case w.Dialect == sqldialect.PostgreSQL && t.form == groups: // leaves room for updates that change no index
			options = " WITH (fillfactor = 80)"
		case w.primary(t):
			options = " (PRIMARY KEY (" + commas(w.cols("", t.find)) + ")) ENGINE=InnoDB"
		case w.Dialect == sqldialect.MySQL:
			options = " (`waltz_id` bigint NOT NULL AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB"
		}
		add(t.name, "", options, commas(mapped(t.columns, func(c *column) string { return w.declared(t, c) })), from)
		if w.mayGetZeroDates(t) {
			s.Create = append(s.Create, w.dropZeroDates(t)...)
		}
		if from = w.quote(t.name); w.Dialect == sqldialect.PostgreSQL { // a publication FOR ALL TABLES would refuse its updates
			s.Create = append(s.Create, "ALTER TABLE "+from+" REPLICA IDENTITY FULL")
		}
		if w.index(t, ordered(t.find)); w.Dialect == sqldialect.SQLite && t.form == groups && !t.global && !t.constant() { // it finds the groups that have become empty
			create := fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s ON %s (%s) WHERE %[3]s = 0", w.quote(t.name+"_empty"), from, w.col("", t.count))
			s.Create = append(s.Create, create)
			s.Index = &Index{Name: t.name + "_empty", Table: t.name, Create: []string{create}}
		}
	}
	if !t.notes() {
		return
	}
	columns := commas(w.cols("x", t.with(value, counter)))
	switch w.Dialect {
	case sqldialect.SQLite:
		add(t.changes(), "", "", columns, from)
	case sqldialect.PostgreSQL: // it is empty at every commit, so a crash loses nothing
		add(t.changes(), "UNLOGGED ", "", `CAST(0 AS bigint) AS "waltz_batch", `+columns, from)
		w.changesIndex(t, nil)
	case sqldialect.MySQL:
		add(t.changes(), "", " (`waltz_batch` bigint NOT NULL, `waltz_id` bigint unsigned NOT NULL, PRIMARY KEY (`waltz_batch`, `waltz_id`)) ENGINE=InnoDB",
			"0 AS `waltz_batch`, 0 AS `waltz_id`, "+columns, from)
	}
}

// lenient returns what lets MariaDB create a step that its strict modes would refuse.
func (w *writer) lenient(t *table) string {
	var settings []string

	// It refuses a table whose longest possible row exceeds half a page, which takes about 32 short texts that
	// are full of four-byte characters.
	if w.Dialect == sqldialect.MySQL && len(t.columns) >= 30 {
		settings = append(settings, "innodb_strict_mode = 0")
	}
	if w.mayGetZeroDates(t) {
		settings = append(settings, "sql_mode = REPLACE(REPLACE(@@sql_mode, 'TRADITIONAL', ''), 'NO_ZERO_DATE', '')") // the first implies the second
	}

	if len(settings) == 0 {
		return ""
	}
	return "/*M! SET STATEMENT " + commas(settings) + " FOR */ "
}

// mayGetZeroDates reports whether MariaDB may give a column of a step the default 0000-00-00. It does that to a date
// or time that has passed through two temporary tables, as in groups over a UNION. Such a column can't be made
// nullable like a computed one, because it is the primary key of steps that exist.
func (w *writer) mayGetZeroDates(t *table) bool {
	copiedTime := func(c *column) bool { return c.typ.kind == moment && !c.computed }
	return w.Dialect == sqldialect.MySQL && t.form != stream && slices.ContainsFunc(t.columns, copiedTime)
}

// dropZeroDates returns the statements that remove such defaults. With them, MariaDB would refuse to copy or
// index the table. A table without any is not altered, so it needs no privilege for that.
func (w *writer) dropZeroDates(t *table) []string {
	const alter = "SELECT CONCAT('ALTER TABLE %s ', GROUP_CONCAT('ALTER `', REPLACE(column_name, '`', '``'), '` DROP DEFAULT')) FROM information_schema.columns " +
		"WHERE table_schema = database() AND table_name = '%s' AND column_default LIKE '%%0000-00-00%%'"
	return executed("COALESCE((" + fmt.Sprintf(alter, w.quote(t.name), t.name) + "), 'DO 0')")
}

// executed returns the statements with which MySQL executes the SQL that an expression yields.
func executed(expression string) []string {
	return []string{"SET @waltz = " + expression, "PREPARE waltz FROM @waltz", "EXECUTE waltz", "DEALLOCATE PREPARE waltz"}
}

// primary reports whether the key of a step is the primary key of its table.
func (w *writer) primary(t *table) bool {
	return w.Dialect == sqldialect.MySQL && len(t.key) > 0 && slices.Equal(t.find, t.key) && w.plain(t.key) &&
		every(t.key, func(c *column) bool { return w.declared(t, c) == w.col("x", c) })
}

// uniqueKey reports whether an upsert can find a group by itself.
func (w *writer) uniqueKey(t *table) bool {
	return w.primary(t) || w.Dialect == sqldialect.SQLite && t.form == groups && len(t.key) > 0 && every(t.key, func(c *column) bool { return !c.typ.null })
}

// indexed is a column of an index.
type indexed struct {
	*column
	direction string
	cast      string // PostgreSQL: the index has the value as this type
	hashed    bool   // PostgreSQL: the index has the hash of a long text
}

func ordered(columns []*column) []indexed {
	return mapped(columns, func(c *column) indexed { return indexed{column: c} })
}

// index returns the name of an index that begins with some columns, or "" if there are none or the name is
// not known. It adds an index if the table has none.
func (w *writer) index(t *table, columns []indexed) string {
	if len(columns) == 0 {
		return ""
	}
	begins := func(have []*column) bool {
		return len(have) >= len(columns) && slices.Equal(ordered(have[:len(columns)]), columns)
	}
	switch {
	case begins(t.find) && (t.form == base || w.primary(t)):
		return "PRIMARY"
	case begins(t.find):
		return w.addIndex(t.name, ordered(t.find), w.uniqueKey(t))
	case slices.ContainsFunc(t.indexes, begins):
		return ""
	}
	return w.addIndex(t.name, columns, false)
}

// changesIndex adds an index to the changes of a step.
func (w *writer) changesIndex(t *table, columns []*column) string {
	if w.Dialect != sqldialect.SQLite {
		columns = append([]*column{batchColumn()}, columns...)
	}
	if len(columns) == 0 {
		return ""
	}
	return w.addIndex(t.changes(), ordered(columns), false)
}

// hint returns what makes MySQL use an index. It would rather read a table that it believes to be small.
func (w *writer) hint(index string) string {
	if w.Dialect != sqldialect.MySQL || index == "" {
		return ""
	}
	return " FORCE INDEX (" + w.quote(index) + ")"
}

func (w *writer) addIndex(table string, columns []indexed, unique bool) string {
	kind := "UNIQUE INDEX"
	if !unique {
		kind, columns = "INDEX", columns[:min(len(columns), 2*plainMax)]
	}
	texts := mapped(columns, func(c indexed) string {
		switch {
		case c.hashed:
			return fmt.Sprintf(w.indexedHash(c.typ), w.col("", c.column))
		case c.cast != "":
			return "(CAST(" + w.col("", c.column) + " AS " + c.cast + "))"
		case w.Dialect == sqldialect.SQLite: // its indexes have null first
			return w.col("", c.column) + strings.TrimSuffix(strings.TrimSuffix(c.direction, " NULLS FIRST"), " NULLS LAST")
		}
		return w.col("", c.column) + c.direction
	})
	index := &Index{Name: w.Prefix + "_" + digest(table, texts), Table: table, Columns: texts}
	if slices.ContainsFunc(w.indexes, func(have *Index) bool { return have.Name == index.Name }) {
		return index.Name
	}
	index.Create = []string{fmt.Sprintf("CREATE %s IF NOT EXISTS %s ON %s (%s)", kind, w.quote(index.Name), w.quote(table), commas(texts))}
	if w.Dialect == sqldialect.MySQL {
		index.Create = w.mysqlIndex(index, columns)
	}
	w.indexes = append(w.indexes, index)
	return index.Name
}

// dropCoveredIndexes removes each index with whose columns another one begins. That saves writes. And
// PostgreSQL can't take the shorter one by mistake, as it does for a table that it believes to be empty.
func (p *Plan) dropCoveredIndexes() {
	for _, short := range slices.Clone(p.Indexes) {
		n := len(short.Columns)
		long := find(p.Indexes, func(other *Index) bool {
			return other.Table == short.Table && len(other.Columns) > n && slices.Equal(other.Columns[:n], short.Columns)
		})
		if long != nil {
			long.Views = union(long.Views, short.Views...)
			p.Indexes = only(p.Indexes, func(index *Index) bool { return index != short })
		}
	}
}

// keyCharacters is how many characters the texts of an index in MySQL can have together.
const keyCharacters = 720

// mysqlIndex returns the statements that create an index on MySQL, which has no IF NOT EXISTS for that. It
// takes only the beginning of a long text, and refuses to be told so for any other type.
func (w *writer) mysqlIndex(index *Index, columns []indexed) []string {
	of := fmt.Sprintf("table_schema = database() AND table_name = '%s'", index.Table)
	length := min(shortMax, keyCharacters/max(1, len(only(columns, func(c indexed) bool { return !c.typ.small() }))))
	parts := mapped(columns, func(c indexed) string {
		if c.typ.small() {
			return w.col("", c.column) + c.direction
		}
		return fmt.Sprintf("%s', (SELECT IF(character_maximum_length > %d, '(%[2]d)', '') FROM information_schema.columns WHERE %s AND column_name = '%s'), '%s",
			w.col("", c.column), length, of, c.name, c.direction)
	})
	return executed(fmt.Sprintf("IF(EXISTS (SELECT 1 FROM information_schema.statistics WHERE %s AND index_name = '%s'), 'DO 0', CONCAT('CREATE INDEX %s ON %s (%s)'))",
		of, index.Name, w.quote(index.Name), w.quote(index.Table), commas(parts)))
}
