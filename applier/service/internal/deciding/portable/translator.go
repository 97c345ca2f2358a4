package portable

import (
	"cmp"
	"database/sql/driver"
	"encoding"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/internal/sqltext"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Translator translates the queries of one service. All methods may be called concurrently.
type Translator struct {
	dialect sqldialect.Dialect
	tables  []*relation
	human   []string // the columns with that tag
	zones   model.ScanZones
	log     *warnings.Log

	mu          sync.Mutex
	plans       map[string]*plan
	cachedBytes int // of their queries
}

// cachedBytesMax limits the queries whose plans are kept. If there are more, all are dropped.
const cachedBytesMax = 256 << 10

// New returns a Translator that knows the columns of some tables. log may be nil.
func New(d sqldialect.Dialect, tables map[string][]sqltable.Column, log *warnings.Log) *Translator {
	t := &Translator{dialect: d, log: log, plans: map[string]*plan{}}
	for name, columns := range tables {
		r := &relation{name: name}
		for _, c := range columns {
			if c.Human {
				t.human = append(t.human, c.Name)
			}
			bytewise := c.Type.Kind == schema.Text && !c.Human
			r.columns = append(r.columns, column{name: c.Name, valueType: typeOf(&c.Type), stored: true, scale: c.Type.Scale, bytewise: bytewise, notNull: !c.Type.Null})
		}
		t.tables = append(t.tables, r)
	}
	return t
}

func typeOf(t *schema.Type) valueType {
	if t.Kind == schema.Decimal && !sqldialect.SQLite.KeepsText(t) {
		return whole
	}
	return map[schema.Kind]valueType{schema.Decimal: decimal, schema.Float64: float, schema.Date: date, schema.Timestamp: timestamp}[t.Kind]
}

// plan is a translated query. Nobody changes it.
type plan struct {
	texts        []string // before each placeholder, and after the last one
	placeholders []token
	arguments    int
	kept         bool   // it names a table that Waltz keeps
	computed     []bool // on SQLite, for each column of the result: it would be a number without the translation
	err          error
}

func (t *Translator) plan(query string) *plan {
	t.mu.Lock()
	p := t.plans[query]
	t.mu.Unlock()
	if p != nil {
		return p
	}
	p = t.newPlan(query)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cachedBytes > cachedBytesMax {
		clear(t.plans)
		t.cachedBytes = 0
	}
	t.plans[query] = p
	t.cachedBytes += len(query)
	return p
}

func (t *Translator) newPlan(query string) *plan {
	tokens := tokenize(t.dialect, query)
	p := &plan{arguments: numberPlaceholders(t.dialect, tokens)}
	p.kept = t.namesTable(tokens)
	if p.kept && t.dialect != sqldialect.PostgreSQL {
		a := &analysis{dialect: t.dialect, tokens: tokens}
		a.human = slices.ContainsFunc(tokens, func(at token) bool { return slices.Contains(t.human, at.key) })
		end := a.find(0, len(tokens)-1, ";")
		result := a.query(a.find(0, end, "with", "select", "values", "("), end, &scope{tables: t.tables}, nil)
		p.err = a.err
		if p.err == nil && t.log != nil {
			a.warn(t.log)
		}
		if t.dialect == sqldialect.SQLite && !result.open {
			for _, c := range result.columns {
				p.computed = append(p.computed, c.isComputed())
			}
		}
	}
	optional := slices.ContainsFunc(tokens, func(t token) bool { return t.source == "''" })
	var text strings.Builder
	for _, token := range tokens {
		text.WriteString(token.space + token.before)
		if token.kind == sqllex.Placeholder {
			token.optional = optional
			p.texts = append(p.texts, text.String())
			p.placeholders = append(p.placeholders, token)
			text.Reset()
		} else {
			text.WriteString(token.source)
		}
		text.WriteString(token.after)
	}
	p.texts = append(p.texts, text.String())
	p.err = cmp.Or(p.err, p.checkRepeats())
	return p
}

// checkRepeats refuses an argument that is both a date and a time. PostgreSQL gives it the type of its
// first use, and the other databases have no such rule.
func (p *plan) checkRepeats() error {
	for _, at := range p.placeholders {
		asTime := func(other token) bool { return other.argument == at.argument && other.want == timestamp }
		if at.argument >= 0 && at.want == date && slices.ContainsFunc(p.placeholders, asTime) {
			return fmt.Errorf("argument %d is compared with a date and with a time: pass it twice", at.argument+1)
		}
	}
	return nil
}

// namesTable reports whether a query has the name of a known table where a table may stand.
func (t *Translator) namesTable(tokens []token) bool {
	for i := 1; i < len(tokens); i++ {
		named := func(r *relation) bool { return r.name == tokens[i].key }
		if tokens[i].isName() && tokens[i-1].is("from", "join", ",", "(", ".") && slices.ContainsFunc(t.tables, named) {
			return true
		}
	}
	return false
}

// bind returns the query and the arguments for the database. It does not change args.
func (t *Translator) bind(p *plan, args []any) (query string, bound []any, err error) {
	if p.err != nil {
		return "", nil, fmt.Errorf("the query can't run on %s: %w", t.dialect, p.err)
	}
	if !p.fits(t.dialect, args) {
		return p.join(func(at *token) string { return at.source }), args, nil
	}
	switch t.dialect {
	case sqldialect.PostgreSQL:
		return p.join(func(at *token) string { return " $" + strconv.Itoa(at.argument+1) + " " }), args, nil
	case sqldialect.SQLite:
		return p.bindSQLite(args)
	}
	return p.bindMySQL(args)
}

// fits reports whether the placeholders are to be translated. If they don't match the arguments,
// the driver reports that, or knows better: pgx also takes options and named arguments.
func (p *plan) fits(d sqldialect.Dialect, args []any) bool {
	has := func(prefix string) bool {
		return slices.ContainsFunc(p.placeholders, func(t token) bool { return strings.HasPrefix(t.source, prefix) })
	}
	named := slices.ContainsFunc(p.placeholders, func(t token) bool { return t.argument < 0 })
	return !named && p.arguments == len(args) && (!has("$") || !has("?") && d != sqldialect.PostgreSQL)
}

func (p *plan) join(placeholder func(*token) string) string {
	if len(p.placeholders) == 0 {
		return p.texts[0]
	}
	var query strings.Builder
	for i := range p.placeholders {
		query.WriteString(p.texts[i])
		query.WriteString(placeholder(&p.placeholders[i]))
	}
	query.WriteString(p.texts[len(p.placeholders)])
	return query.String()
}

// bindSQLite checks the arguments. The functions in the query convert them.
func (p *plan) bindSQLite(args []any) (query string, bound []any, err error) {
	bound = slices.Clone(args)
	for i := range p.placeholders {
		at := &p.placeholders[i]
		if bound[at.argument], err = at.value(bound[at.argument]); err != nil {
			return "", nil, err
		}
	}
	return p.join(func(at *token) string { return at.source }), bound, nil
}

// bindMySQL repeats and reorders the arguments, and writes decimals and times as literals.
func (p *plan) bindMySQL(args []any) (query string, bound []any, err error) {
	query = p.join(func(at *token) string {
		value, invalid := at.value(args[at.argument])
		if invalid != nil {
			err = invalid
		}
		if typed, is := literal(value, at.want); is {
			return " " + typed + " "
		}
		bound = append(bound, value)
		return " ? " // the driver puts the value in its place
	})
	return query, bound, err
}

// value returns the argument of a placeholder as a driver.Value, if its context asks for a type.
func (t *token) value(arg any) (any, error) {
	if t.want == unknown {
		return arg, nil
	}
	value, err := driver.DefaultParameterConverter.ConvertValue(arg)
	if marshaler, is := arg.(encoding.TextMarshaler); is && err != nil {
		var text []byte
		text, err = marshaler.MarshalText()
		value = string(text)
	}
	if err != nil {
		return arg, nil //nolint:nilerr // the driver may know the type, and otherwise reports it
	}
	absent := value == nil || t.optional && value == ""
	if _, is := sqltext.ParseDecimal(value); !is && !absent && t.want == decimal && t.strict {
		return nil, fmt.Errorf("argument %d of the query is used as a decimal, and is not a number", t.argument+1)
	}
	at, isTime := value.(time.Time)
	if !isTime {
		return value, nil
	}
	if year := at.UTC().Year(); year < 0 || year > 9999 {
		return nil, fmt.Errorf("argument %d of the query is a time outside of the years 0 to 9999", t.argument+1)
	}
	if _, offset := at.Zone(); offset%60 != 0 && t.want == timestamp { // the text of an offset has no seconds
		at = at.UTC()
	}
	return at, nil
}

// literal returns a decimal or a time as MariaDB and MySQL write it. As in PostgreSQL, the date of
// a time is that in its own zone.
func literal(value any, want valueType) (_ string, ok bool) {
	switch want {
	case decimal:
		if d, is := sqltext.ParseDecimal(value); is {
			return "(" + d.String() + ")", true
		}
	case date:
		if at, is := sqltext.ParseTime(value); is {
			return "DATE'" + at.Format(time.DateOnly) + "'", true
		}
	case timestamp:
		if at, is := sqltext.ParseTime(value); is {
			return "TIMESTAMP'" + at.UTC().Format("2006-01-02 15:04:05.000000") + "'", true
		}
	}
	return "", false
}
