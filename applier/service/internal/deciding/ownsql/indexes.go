package ownsql

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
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
		ix.safeBytes = safeOnPostgreSQL(tokens)
	}
	return ix
}

// safeOnPostgreSQL returns how many bytes of strings an index takes for certain.
func safeOnPostgreSQL(definition sqllex.Tokens) int {
	isGIN := definition.Take("using", "gin", "(")
	keys, _ := definition.Cut(")")
	storesValues := func(key sqllex.Tokens) bool { return key.Index("gin_trgm_ops", "to_tsvector") == len(key) }
	isForSearch := isGIN && !slices.ContainsFunc(keys.Split(","), storesValues)

	if isForSearch || definition.Take("using", "hash") {
		return 100_000 // hashes and trigrams have no limit, and a tsvector has room for 1 MiB
	}
	return 800 // an entry has room for about 2,700 bytes, and upper can triple a string
}

// mayBeTooLong reports whether a row gives an index a new entry above its safe size.
func (c *Checker) mayBeTooLong(r model.ChangedRow) bool {
	rows := r.Of.Table.Rows
	return r.After != rowtype.Missing && slices.ContainsFunc(c.indexes[r.Of.Table], func(ix sqlIndex) bool {
		cells := rows.Cells(nil, r.Key, r.After)
		size := 0
		for _, i := range ix.columns {
			size += len(cells[i].Text)
		}

		isIndexed := func(name string) bool { return slices.Contains(ix.columns, rows.Column(name)) }
		return size > ix.safeBytes && slices.ContainsFunc(rows.Changed(nil, r.Before, r.After), isIndexed)
	})
}

// CheckIndexes refuses a transaction with a row that is too long for an index of Table.SQLIndex.
// Its dry run writes the rows that the decision has computed, since the tables may lack their old values.
func (c *Checker) CheckIndexes(ctx context.Context, put *model.Put) error {
	if !slices.ContainsFunc(put.Rows, c.mayBeTooLong) {
		return nil
	}

	err := c.rolledBack(ctx, func(ctx context.Context, tx model.View) (err error) {
		for _, r := range put.Rows {
			if t := r.Of.Table; err == nil && c.mayBeTooLong(r) {
				err = t.In(c.Dialect).Put(ctx, tx.Conn(), [][]schema.Value{t.Rows.Cells(nil, r.Key, r.After)})
			}
		}
		return err
	})
	return c.checkResult(ctx, put.Kind, err)
}
