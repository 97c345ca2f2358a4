package values

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// exactTypes match the types of the columns that give back just what they have got, by dialect.
var exactTypes = map[schema.Kind][3]*regexp.Regexp{
	schema.Int64:     patterns(`.*int.*`, `smallint|integer|bigint`, `(tiny|small|medium|big)?int\b.*`),
	schema.Bool:      patterns(`.*(int|bool).*`, `boolean`, `tinyint\b.*`),
	schema.Text:      patterns(`.*(text|char|clob).*`, `text|character varying.*`, `varchar.*|.*text`),
	schema.Bytes:     patterns(`blob`, `bytea`, `varbinary.*|.*blob`),
	schema.Decimal:   patterns(`text|.*int.*`, `numeric\(.*`, `decimal.*`),
	schema.Date:      patterns(`text|date`, `date`, `date`),
	schema.Timestamp: patterns(`text|datetime|timestamp`, `timestamp(\(6\))? with time zone`, `(datetime|timestamp)\(6\)`),
	schema.UUID:      patterns(`text|uuid|.*char.*`, `uuid`, `uuid|(var)?char\(36\)`),
	schema.Float64:   patterns(`real|double.*|float`, `double precision`, `double`),
}

func patterns(byDialect ...string) (all [3]*regexp.Regexp) {
	for i, pattern := range byDialect {
		all[i] = regexp.MustCompile(`^(?i:` + pattern + `)$`)
	}
	return all
}

// find returns a column, or the zero value.
func find(columns []sqlcatalog.Column, name string) sqlcatalog.Column {
	return xslices.Find(columns, func(c sqlcatalog.Column) bool { return strings.EqualFold(c.Name, name) })
}

var decimalType = regexp.MustCompile(`^(?:numeric|decimal)(\(\d+,(\d+)\))`)

// exactType returns the type of a column if a Go type alone can't tell it, and otherwise "".
func exactType(c sqlcatalog.Column) string {
	if size := decimalType.FindStringSubmatch(c.Type); size != nil {
		return "decimal" + size[1]
	}
	if c.Base == "date" {
		return "date"
	}
	return ""
}

// checkColumns returns an error unless the table gives back each value as it was written, and takes new rows.
func (t *Table) checkColumns(columns []sqlcatalog.Column) error {
	d := t.sql.Dialect
	for _, own := range t.Type.Columns {
		wide := schema.Type{Kind: own.Type.Kind, Digits: own.Type.Digits, Scale: own.Type.Scale}
		if wide.Kind == schema.Int32 {
			wide.Kind = schema.Int64
		}

		switch c := find(columns, own.Name); {
		case c.Name == "":
			return fmt.Errorf("it has no column %s: add one in a migration; a field of a struct can name its column with the tag `waltz:\"column=NAME\"`", own.Name)
		case !exactTypes[wide.Kind][d].MatchString(c.Type):
			return fmt.Errorf("its column %s has the type %s, which might not give back what the Go type has: make it %s, or change the Go type", c.Name, c.Declared, fitting(d, wide))
		case wide.Kind == schema.Decimal && scaleOf(c) < wide.Scale:
			return fmt.Errorf("its column %s has the type %s, which would round what the value has", c.Name, c.Declared)
		}
	}

	for _, c := range columns {
		if c.NotNull && !c.HasDefault && t.Type.Column(strings.ToLower(c.Name)) < 0 {
			return fmt.Errorf("Waltz inserts its rows, but has nothing for the column %s: make that a field of the value, or give it a default", c.Name)
		}
	}
	return nil
}

// fitting returns the type of a column that gives back what it gets, also in a key.
func fitting(d sqldialect.Dialect, t schema.Type) string {
	if t.Kind == schema.Text && d == sqldialect.MySQL {
		return "a varchar"
	}
	return d.TypeOf(t)
}

// scaleOf returns the digits that a column keeps after the point.
func scaleOf(c sqlcatalog.Column) int {
	size := decimalType.FindStringSubmatch(c.Type)
	if size == nil { // SQLite keeps a text
		return math.MaxInt
	}
	scale, _ := strconv.Atoi(size[2]) // it has only digits
	return scale
}

// limit is what a column takes of the values of its Go type.
type limit struct {
	column   int
	name     string
	length   int // of a text; 0 for any
	min, max int64
	notNull  bool
}

var integerBits = map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "integer": 32}

// limitsOf returns the limits that a table's columns have at present.
func (t *Table) limitsOf(columns []sqlcatalog.Column) (all []limit) {
	for i, own := range t.Type.Columns {
		c := find(columns, own.Name)
		l := limit{column: i, name: own.Name, min: math.MinInt64, max: math.MaxInt64, notNull: c.NotNull && own.Type.Null}
		unlimited := limit{column: i, name: own.Name, min: l.min, max: l.max}
		if own.Type.Kind == schema.Text {
			l.length = c.Length
		}
		if bits := integerBits[c.Base]; bits > 0 && t.sql.Dialect != sqldialect.SQLite {
			l.min, l.max = -1<<(bits-1), 1<<(bits-1)-1
		}
		if strings.Contains(c.Type, "unsigned") {
			l.min, l.max = 0, max(l.max, 2*l.max+1)
		}
		if l != unlimited {
			all = append(all, l)
		}
	}
	return all
}

// checkLimits returns an error if a table would refuse a row.
func (t *Table) checkLimits(limits []limit, key string, row rowtype.Row) error {
	if len(limits) == 0 || row == rowtype.Missing {
		return nil
	}

	cells := t.Type.Cells(make([]schema.Value, 0, 16), key, row)
	for _, l := range limits {
		switch v := cells[l.column]; {
		case v.Null && l.notNull:
			return t.Unfit(fmt.Errorf("column %s: a value is missing", l.name))
		case l.length > 0 && utf8.RuneCountInString(v.Text) > l.length:
			return t.Unfit(fmt.Errorf("column %s: a text is too long", l.name))
		case v.Int < l.min || v.Int > l.max:
			return t.Unfit(fmt.Errorf("column %s: a number is out of range", l.name))
		}
	}
	return nil
}

// checkUncut returns an error if a table would silently cut trailing whitespace off a key, and so overwrite another
// key's row. The database judges all other texts, because the limits may be outdated.
func (t *Table) checkUncut(limits []limit, cells []schema.Value) error {
	for _, l := range limits {
		text := cells[l.column].Text
		padded := strings.TrimRightFunc(text, unicode.IsSpace) != text
		if padded && l.column < t.Type.Keys && l.length > 0 && utf8.RuneCountInString(text) > l.length {
			return t.Unfit(fmt.Errorf("column %s: a text is too long", l.name))
		}
	}
	return nil
}
