package captured

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// clear applies a [capture.Clear].
func (b *batch) clear(ctx context.Context, m *decoder, c *capture.Change) error {
	region, err := c.Region(xslices.Map(m.Columns[:m.changes.View.Keys], func(c column) int { return c.Number }))
	if err != nil {
		return dataError{err}
	}
	if err := b.unlimit(ctx); err != nil {
		return err
	}
	if err := b.flush(ctx); err != nil {
		return err
	}
	if err := b.readList(ctx); err != nil {
		return err
	}
	tx := b.tx
	tx.Deleted = func(key []rules.Value) { b.unlist(m, key) }
	return tx.DeleteWhere(ctx, m.changes, region.SQL(quoter{m, b.store.dialect}), func(deleted int) error {
		if err := b.writeList(ctx); err != nil {
			return err
		}
		return b.working(ctx, fmt.Sprintf("%d rows of a partition are deleted from %s", deleted, m.Name))
	})
}

// quoter implements [capture.Quoter] for a mirror.
type quoter struct {
	*decoder
	dialect sqldialect.Dialect
}

func (q quoter) QuoteColumn(number int) string {
	name := q.dialect.Quote(q.Columns[q.index[number]].Name)
	if q.dialect.KeepsText(&q.columns[q.index[number]].Type) {
		return name + " COLLATE waltz_decimal"
	}
	return name
}

func (q quoter) QuoteValue(number int, text string) string {
	c := &q.columns[q.index[number]]
	value, err := c.Parse([]byte(text))
	if err != nil { // a string that is too long for MySQL
		return q.dialect.QuoteText(text)
	}
	return q.dialect.Literal(value, &c.Type)
}
