package sinks

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

// Rows are the rows of a table.
type Rows struct {
	Columns []string
	Rows    [][]Cell
	types   []schema.Type // nil for an SQL view that the file defines
}

func (r *Rows) setColumns(columns []string) error {
	r.Columns = columns
	return nil
}

func (r *Rows) add(row []Cell) error {
	r.Rows = append(r.Rows, slices.Clone(row))
	return nil
}

// Cell is a value as text. Dates are written as 2026-03-01, times in UTC as
// 2026-03-01T10:00:00.000000Z, and bytes in hexadecimal.
type Cell struct {
	Text string
	Null bool
}

// String returns the text, or null.
func (c Cell) String() string {
	if c.Null {
		return "null"
	}
	return c.Text
}

// normal returns a text in the form in which values of a type are written.
func normal(text string, t schema.Type) string {
	v, err := rules.Parse(text, &t)
	if err != nil {
		return text
	}
	return v.Format(&t)
}

// Rows reads all rows of a table or of an SQL view of the file. Those of a table are in the order
// of its key. They are those of the file's version, even if readers see another one. For a captured
// sink, they are those that readers see.
func (s *Sink) Rows(ctx context.Context, table string) (*Rows, error) {
	all := &Rows{}
	return all, s.read(ctx, func(r reader) error {
		if v, is := r.rules.View(table); is {
			for _, c := range v.Columns {
				all.types = append(all.types, c.Type)
			}
		}
		return r.each(ctx, table, "", all.setColumns, all.add)
	})
}

// Head is like [Sink.Rows], but reads no more than the first n rows.
func (s *Sink) Head(ctx context.Context, table string, n int) (*Rows, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	head, enough := &Rows{}, errors.New("enough rows")
	return head, s.read(ctx, func(r reader) error {
		err := r.each(ctx, table, " LIMIT "+strconv.Itoa(max(n, 0)), head.setColumns, func(row []Cell) error {
			if len(head.Rows) >= n {
				cancel() // or the driver reads all the rest
				return enough
			}
			return head.add(row)
		})
		if errors.Is(err, enough) {
			return nil
		}
		return err
	})
}

// Each reads a table or an SQL view of the file. It calls header once with the names of the
// columns, and then do for each row. The slice row is used again for the next one.
func (s *Sink) Each(ctx context.Context, table string, header func(columns []string) error, do func(row []Cell) error) error {
	return s.read(ctx, func(r reader) error { return r.each(ctx, table, "", header, do) })
}

// Empty reports whether the tables of the file's version have no rows.
func (s *Sink) Empty(ctx context.Context) (bool, error) {
	found := 0
	err := s.read(ctx, func(r reader) error {
		l := r.layout(r.registry.Dialect, 1)
		for _, v := range r.rules.Views {
			var n int
			if err := r.registry.DB.QueryRowContext(ctx, "SELECT count(*) FROM (SELECT 1 AS one FROM "+r.registry.Dialect.Quote(l.Table(v))+" LIMIT 1) AS first").Scan(&n); err != nil {
				return err
			}
			found += n
		}
		return nil
	})
	return err == nil && found == 0, err
}

// read calls do with a reader of the version whose tables can be read.
func (s *Sink) read(ctx context.Context, do func(reader) error) error {
	shown, err := s.source.shown(ctx)
	if err != nil {
		return err
	}
	return shown.db.withRegistry(func(r *registry.Registry) error { return do(reader{shown, r}) })
}

// reader reads the tables and SQL views of one version.
type reader struct {
	*spec
	registry *registry.Registry
}

// each implements [Sink.Each]. limit is a LIMIT clause, or "".
func (r reader) each(ctx context.Context, table, limit string, header func(columns []string) error, do func(row []Cell) error) error {
	query, err := r.query(ctx, table)
	if err != nil {
		return err
	}
	if !slices.Contains(r.rules.MaterializedNames(), table) { // that query may have a LIMIT of its own
		query += limit
	}
	rows, err := r.registry.DB.QueryContext(ctx, query)
	if err != nil {
		return fmt.Errorf("read table %s: %w", table, err)
	}
	defer rows.Close()
	found, err := rows.ColumnTypes()
	if err != nil {
		return err
	}
	columns, kinds := make([]string, len(found)), make([]schema.Kind, len(found))
	for i, c := range found {
		columns[i], kinds[i] = c.Name(), resultKinds[c.DatabaseTypeName()]
	}
	text := derivedText
	if r.registry.Dialect == sqldialect.SQLite && r.hasDecimals() {
		text = withoutNoise
	}
	if v, is := r.rules.View(table); is {
		columns, text = v.Names(), tableText
		for i, c := range v.Columns {
			kinds[i] = c.Type.Kind
		}
	}
	if err := header(columns); err != nil {
		return err
	}
	values, to, cells := make([]any, len(columns)), make([]any, len(columns)), make([]Cell, len(columns))
	for i := range values {
		to[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(to...); err != nil {
			return fmt.Errorf("read table %s: %w", table, err)
		}
		for i, v := range values {
			if cells[i] = (Cell{Null: v == nil}); v != nil {
				cells[i].Text = text(v, kinds[i])
			}
		}
		if err := do(cells); err != nil {
			return err
		}
	}
	return rows.Err()
}

// tableText returns a value of a table, which the database has written as text.
func tableText(v any, kind schema.Kind) string {
	text := derivedText(v, schema.Text)
	if kind == schema.Float64 { // each database writes them in its own way
		return normal(text, schema.Type{Kind: kind})
	}
	return text
}

// resultKinds has the types of results that drivers don't give in the form of a [Cell], by the
// names that the databases have for them.
var resultKinds = map[string]schema.Kind{
	"DATE": schema.Date, "BYTEA": schema.Bytes, "BLOB": schema.Bytes, "LONGBLOB": schema.Bytes, "VARBINARY": schema.Bytes,
}

// derivedText returns a value of an SQL view in the form that it would have in a table.
func derivedText(v any, kind schema.Kind) string {
	switch v := v.(type) {
	case time.Time:
		if kind == schema.Date {
			return v.Format(time.DateOnly)
		}
		return v.UTC().Format(schema.TimeLayout)
	case []byte:
		if kind == schema.Bytes {
			return hex.EncodeToString(v)
		}
		return string(v)
	case float64:
		if size := math.Abs(v); size >= 1e-6 && size < 1e21 { // on SQLite, it can be an amount of money
			return strconv.FormatFloat(v, 'f', -1, 64)
		}
	}
	return fmt.Sprint(v)
}

func (r reader) hasDecimals() bool {
	return slices.ContainsFunc(r.rules.Views, func(v *rules.View) bool {
		return slices.ContainsFunc(v.Columns, func(c rules.Column) bool { return c.Type.Scale > 0 })
	})
}

// withoutNoise is derivedText for SQLite, which calculates with decimals as floating-point numbers. If one
// differs from a short number only after its 15th digit, as 0.1 + 0.2 does, that number is meant.
func withoutNoise(v any, kind schema.Kind) string {
	if f, is := v.(float64); is {
		if short := strconv.FormatFloat(f, 'g', 13, 64); short == strconv.FormatFloat(f, 'g', 15, 64) {
			v, _ = strconv.ParseFloat(short, 64) // it is a number
		}
	}
	return derivedText(v, kind)
}

// query returns the SELECT for a table or an SQL view of the file.
func (r reader) query(ctx context.Context, table string) (string, error) {
	if names := r.rules.Names(); !slices.Contains(names, table) {
		return "", fmt.Errorf("the file has no table %q%s", table, mistake.Suggestion(table, names))
	}
	version, err := r.registry.Find(ctx, r.rules.Name, r.rules.Version)
	if err != nil {
		return "", err
	}
	if v, is := r.rules.View(table); is {
		return r.layout(r.registry.Dialect, len(version.Start)).Select(v), nil
	}
	if r.plans != nil && slices.Contains(r.rules.MaterializedNames(), table) {
		return r.selectMaterialized(ctx, version, table)
	}
	if !version.Shown {
		return "", fmt.Errorf("the SQL view %s shows another version of sink %s: promote version %d first", table, r.rules.Name, r.rules.Version)
	}
	return "SELECT * FROM " + r.registry.Dialect.Quote(table), nil
}

// selectMaterialized returns the SELECT for a materialized view of the file's version.
func (r reader) selectMaterialized(ctx context.Context, version registry.Version, name string) (string, error) {
	tx, err := r.registry.DB.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback() }() // it has only read
	l := r.layout(r.registry.Dialect, len(version.Start))
	filled, err := viewhost.Filled(ctx, l, tx)
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(filled, func(v *ivm.View) bool { return v.Name == name }); i >= 0 {
		return l.Guarded(plain.View{Name: name, SQL: l.Store().Select(filled[i])}).SQL, nil
	}
	if upgraded, _ := viewhost.New(r.registry, l).Upgraded(ctx); upgraded && version.Shown { // if that fails, the error below is true, too
		return "SELECT * FROM " + r.registry.Dialect.Quote(name), nil
	}
	return "", fmt.Errorf("the materialized view %s of version %d is not filled yet: waltz sink rebuild fills it", name, r.rules.Version)
}
