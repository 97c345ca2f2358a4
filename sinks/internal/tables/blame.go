package tables

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Texts of errors that both the sink and the database can find.
const (
	existsAlready  = "the row exists already"
	otherPartition = "another partition of the log has already made this row: make tx.partition a part of the key, or use only add, count, min and max"
)

// failure returns the error of a change. column may be empty.
func failure(c *rules.Change, code, column string, err error) error {
	return &rules.Error{Code: code, Rule: c.View.Table + "/" + c.Rule.Name, Column: column, Err: err}
}

// blame adds the table and the rule to an error of the database. If several rules can be the cause, it
// names them all. The applier divides the batch until a transaction is alone, so those are few.
func (b *Batch) blame(v *rules.View, changes []rules.Change, err error) error {
	if _, blamed := errors.AsType[*rules.Error](err); blamed {
		return err
	}
	e := &rules.Error{Err: err}
	suspect := func(*rules.Change) bool { return true }
	inserts := func(c *rules.Change) bool { return c.Op() == rules.Insert }
	deep := b.tooDeep(v, err)
	switch columns := tooLarge(v, changes, err); {
	case is(err, nullValue) && strings.Contains(err.Error(), partitionColumn), // see changes
		keyExists(v, err) && b.Spread(v) == rules.Exclusive && !b.External: // it was not there when it was read
		e.Code, e.Text = rules.CodePartition, otherPartition
	case keyExists(v, err) && len(ruleNames(v, changes, inserts)) > 0:
		e.Code, e.Text, suspect = rules.CodeExists, existsAlready, inserts
	case len(deep) > 0:
		e.Code, e.Column = rules.CodeValue, strings.Join(deep, " or ")
		e.Text = "the JSON is nested too deeply (MariaDB takes 31 levels, MySQL 100): give the column the type text, in a new version of the sink"
	case len(columns) > 0:
		e.Code, e.Column = rules.CodeValue, strings.Join(columns, " or ")
		e.Text = "the number is too large for the column: give it a wider type under columns, in a new version of the sink"
		suspect = func(c *rules.Change) bool {
			return slices.ContainsFunc(columns, func(name string) bool { return c.Has.Contains(v.Column(name)) })
		}
	}
	e.Rule = v.Table + "/" + strings.Join(ruleNames(v, changes, suspect), " or ")
	return e
}

// ruleNames returns the names of the rules from which some changes of a table come.
func ruleNames(v *rules.View, changes []rules.Change, chosen func(*rules.Change) bool) (names []string) {
	for i := range changes {
		if c := &changes[i]; c.View == v && chosen(c) && !slices.Contains(names, c.Rule.Name) {
			names = append(names, c.Rule.Name)
		}
	}
	return names
}

// tooLarge returns the changed columns that an error about a number out of range can mean. PostgreSQL
// names only the type.
func tooLarge(v *rules.View, changes []rules.Change, err error) (columns []string) {
	if !is(err, outOfRange) && !is(err, overflow) {
		return nil
	}
	var changed Row
	for i := range changes {
		if changes[i].View == v {
			changed.Has = changed.Has.Union(changes[i].Has)
		}
	}
	postgres, _ := errors.AsType[*pgconn.PgError](err)
	named := func(c *rules.Column) bool {
		if postgres == nil {
			return mentions(err.Error(), c.Name)
		}
		return strings.Contains(postgres.Message+postgres.Detail, rangeOf(&c.Type))
	}
	sum := func(c *rules.Column) bool { return c.Role == rules.RoleAdd }
	for _, likely := range []func(*rules.Column) bool{
		func(c *rules.Column) bool { return named(c) && sum(c) },
		named,
		func(c *rules.Column) bool { return postgres != nil && sum(c) }, // an older table, or another language
	} {
		for i := range v.Columns {
			if c := &v.Columns[i]; changed.has(i) && c.Type.Number() && likely(c) {
				columns = append(columns, c.Name)
			}
		}
		if len(columns) > 0 {
			break
		}
	}
	return columns
}

// tooDeep returns the JSON columns that an error about nesting can mean. MySQL names no column. MariaDB names only
// the column's implicit check for valid JSON, and the sink has checked everything but the depth.
func (b *Batch) tooDeep(v *rules.View, err error) (columns []string) {
	for _, c := range v.Columns {
		refused := is(err, code{mysql: 3157}) || strings.Contains(err.Error(), "CONSTRAINT `"+b.Table(v)+"."+c.Name+"`")
		if refused && c.Type.Kind == schema.JSON {
			columns = append(columns, c.Name)
		}
	}
	return columns
}

// mentions reports whether a message of SQLite, MariaDB or MySQL names a column.
func mentions(message, column string) bool {
	return slices.ContainsFunc([]string{".%s ", "'%s'", ".`%s`"}, func(form string) bool {
		return strings.Contains(message, fmt.Sprintf(form, column))
	})
}

// rangeOf returns what PostgreSQL says if a number does not fit into a type.
func rangeOf(t *schema.Type) string {
	switch t.Kind {
	case schema.Decimal:
		return fmt.Sprintf(" %d, scale %d ", t.Digits, t.Scale)
	case schema.Float64:
		return "out of range: overflow"
	}
	return sqldialect.PostgreSQL.TypeOf(*t) + " out of range"
}

// code is the code of an error in each kind of database.
type code struct {
	sqlite   int
	postgres string
	mysql    uint16
}

var (
	duplicateKey = code{1555, "23505", 1062}
	nullValue    = code{1299, "23502", 1048}
	outOfRange   = code{3091, "22003", 1264} // SQLite turns such a sum into a float, which the column refuses
	overflow     = code{3091, "22003", 1690}
)

func is(err error, c code) bool {
	if e, is := errors.AsType[*mysqldriver.MySQLError](err); is {
		return e.Number == c.mysql
	}
	var postgres interface{ SQLState() string }
	var sqlite interface{ Code() int }
	return errors.As(err, &postgres) && postgres.SQLState() == c.postgres || errors.As(err, &sqlite) && sqlite.Code() == c.sqlite
}

// keyExists reports whether a row was refused by the primary key, and not by another unique index.
func keyExists(v *rules.View, err error) bool {
	primary := true // SQLite has a code of its own for that
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		// A key can have any name. The detail lists its columns, unless the user may not see the row.
		list, _, listed := strings.Cut(e.Detail, ")=(")
		_, list, _ = strings.Cut(strings.ReplaceAll(list, `"`, ""), "(")
		lacks := func(key string) bool { return !slices.Contains(strings.Split(list, ", "), key) }
		primary = !listed || !slices.ContainsFunc(v.KeyNames(), lacks)
	}
	if e, is := errors.AsType[*mysqldriver.MySQLError](err); is {
		primary = strings.Contains(e.Message, "PRIMARY'")
	}
	return primary && is(err, duplicateKey)
}

// IsDuplicate reports whether a row was refused because its key exists.
func IsDuplicate(err error) bool { return is(err, duplicateKey) }
