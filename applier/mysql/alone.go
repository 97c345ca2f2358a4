package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// The server checks each row of an upsert as a new one, before it finds that the key exists. So it
// refuses to add -3 to 10 if the column is unsigned or has CHECK (n >= 0). It then undoes only that
// statement, and the set writes the statement's rows again, one by one: with UPDATE if they exist.

// refusedAsNew reports whether an error may come from an amount to add that was taken for a value.
func refusedAsNew(err error) bool {
	return hasNumber(err, []uint16{1264, 3819, 4025}) // out of range; CHECK on MySQL and on MariaDB
}

// execAdding executes an upsert that adds. It waits before and after, because only its own error may be forgotten.
func (s *Set) execAdding(ctx context.Context, query string) error {
	if err := s.tx.h.Wait(); err != nil {
		return err
	}

	_, err := s.tx.h.ExecContext(ctx, query)
	if refusedAsNew(err) && s.tx.h.Forget(err) {
		return s.writeAlone(ctx, query)
	}
	return err
}

// writeAlone writes the rows of an upsert's statement one by one.
func (s *Set) writeAlone(ctx context.Context, query string) error {
	for rest := query[len(s.head) : len(query)-len(s.tail)]; rest != ""; {
		literals, n := splitRow(rest)
		r, err := s.tx.ExecContext(ctx, s.upsert.update(literals))
		if err != nil {
			return err
		}
		found, err := r.RowsAffected()
		if err == nil && found == 0 {
			_, err = s.tx.ExecContext(ctx, s.head+rest[:n]+s.tail)
		}
		if err != nil {
			return err
		}
		rest = strings.TrimPrefix(rest[n:], ",")
	}
	return nil
}

// splitRow returns the literals of the row in parentheses with which a text begins, and its length.
func splitRow(text string) (literals []string, n int) {
	quoted := false
	for from, i := 1, 1; ; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '\'':
			quoted = !quoted
		case quoted:
		case c == ',':
			literals, from = append(literals, text[from:i]), i+1
		case c == ')':
			return append(literals, text[from:i]), i + 1
		}
	}
}

// update returns the statement that changes a row as the upsert does if the row exists.
func (u *Upsert) update(literals []string) string {
	columns := u.columns()
	changes := u.changes(func(column string) string {
		literal := literals[slices.Index(columns, column)]
		if slices.Contains(u.Sum, column) && typeOf([]byte(literal)) == textLiteral {
			return "CAST(" + literal + " AS DECIMAL(65,30))" // a text would be added as a float
		}
		return literal
	}, nil)
	key := make([]string, len(u.Key))
	for i, c := range u.Key {
		literal := literals[i]
		if t := typeOf([]byte(literal)); t == integerLiteral || t == floatLiteral {
			literal = "'" + literal + "'" // the number 1 would be equal to the texts 01 and 1a
		}
		key[i] = quote(c) + " = " + literal
	}
	return fmt.Sprintf("UPDATE %s SET %s WHERE %s", quote(u.Table), changes, strings.Join(key, " AND "))
}
