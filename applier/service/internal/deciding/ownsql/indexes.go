package ownsql

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/rowtype"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Strings of up to these sizes, in bytes, need no dry run on PostgreSQL.
const (
	entrySafe  = 800     // an entry has room for about 2,700 bytes, and upper can triple a string
	searchSafe = 100_000 // hashes and trigrams have no limit, and a tsvector has room for 1 MiB
)

// sqlIndex tells which rows an index of Table.SQLIndex might refuse for their size. Only the database
// can tell whether it does, because it evaluates expressions and conditions, and compresses entries.
type sqlIndex struct {
	columns   []int // one for each time that the definition names a column
	safeBytes int   // of those columns together
}

func newSQLIndex(d sqldialect.Dialect, t *model.Table, definition string) sqlIndex {
	ix := sqlIndex{safeBytes: math.MaxInt}
	tokens := sqllex.Scan(d, definition)
	for i, token := range tokens {
		if column := t.Rows.Column(strings.ToLower(token.Content())); column >= 0 && token.IsName() {
			ix.columns = append(ix.columns, column)
		}

		// MySQL shortens a column for its index, but refuses a string that exceeds a cast such as char(40).
		if length, err := strconv.Atoi(tokens.At(i + 2).Text); err == nil && d == sqldialect.MySQL && token.Is("char", "nchar", "binary") {
			ix.safeBytes = min(ix.safeBytes, length)
		}
	}

	if d == sqldialect.PostgreSQL {
		ix.safeBytes = entrySafe
		if isForSearch(tokens) {
			ix.safeBytes = searchSafe
		}
	}
	return ix
}

// isForSearch reports whether an index of PostgreSQL has only hashes, trigrams or words.
func isForSearch(definition sqllex.Tokens) bool {
	if !definition.Take("using", "gin", "(") {
		return definition.Take("using", "hash")
	}
	keys, _ := definition.Cut(")")
	return !slices.ContainsFunc(keys.Split(","), func(key sqllex.Tokens) bool { return key.Index("gin_trgm_ops", "to_tsvector") == len(key) })
}

// mayRefuse reports whether a change of a row gives the index a new entry that may be too long.
func (ix sqlIndex) mayRefuse(r *model.ChangedRow) bool {
	rows := r.Of.Table.Rows
	cells := rows.Cells(nil, r.Key, r.After)
	size := 0
	for _, i := range ix.columns {
		size += len(cells[i].Text)
	}

	isIndexed := func(name string) bool { return slices.Contains(ix.columns, rows.Column(name)) }
	return size > ix.safeBytes && slices.ContainsFunc(rows.Changed(nil, r.Before, r.After), isIndexed)
}

// CheckIndexes refuses a transaction with a row that is too long for an index of Table.SQLIndex.
// It writes each doubtful row, and rolls that back. The row is complete, so the tables may be behind.
func (c *Checker) CheckIndexes(ctx context.Context, put *model.Put) error {
	for i := range put.Rows {
		r := &put.Rows[i]
		t := r.Of.Table
		if r.After == rowtype.Missing || !slices.ContainsFunc(c.indexes[t], func(ix sqlIndex) bool { return ix.mayRefuse(r) }) {
			continue
		}

		err := c.rolledBack(ctx, func(ctx context.Context, tx model.View) error {
			return t.In(c.Dialect).Put(ctx, tx.Conn(), [][]schema.Value{t.Rows.Cells(nil, r.Key, r.After)})
		})
		if why := c.misfit(err); why != "" {
			f, _ := c.Tables.Fault(err)
			c.Logger.Once("SQL index", t.Name, "a request was refused, because its row does not fit an SQLIndex: limit the string, or index only its beginning", "table", t.Name, "code", f.Code, "detail", f.Text)
			return model.Invalid(fmt.Errorf("%s does not fit an SQL index: %s", &r.Use, why))
		}
		if err := c.checkFinished(ctx, put.Kind, err); err != nil {
			return err
		}
	}
	return nil
}
