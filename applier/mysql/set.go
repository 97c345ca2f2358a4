package mysql

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/mysql/internal/multi"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Set collects rows and writes them with few statements. Call the For method of
// [Insert], [Upsert], [Update] or [Delete] to make one. Use it only until the handler
// returns.
type Set struct {
	shape
	tx   *Tx // nil for the package's own rows
	max  int // largest size of a statement in bytes
	buf  []byte
	sums []int64 // the values of the columns to add; those of a row begin at row.sums
	all  []row

	types []literalType // of each column that an Update puts
	mixed bool          // one of these columns has several types, so each row needs its own statement

	otherKeys  bool  // some keys are not integers, so only the server knows which keys are equal
	leadVaries bool  // keys that are equal to the server may have a different row.lead
	err        error // first error
}

// shape is a kind of statement and the form of its rows.
type shape struct {
	statement
	table            string
	keys, puts, adds int // number of columns of each kind, in this order
	keeps            int
	ordered          bool // rows have a key, so rows with equal keys can be merged
	binary           bool // the column compares keys byte by byte
	numberKeys       bool // keys must be integers

	upsert *Upsert // nil for other statements
}

// statement is the text around the rows.
type statement struct {
	head, tail string
	before     string // text before the parenthesis of each row
	complete   bool   // a row that is not found is an error
	asTable    bool   // the values to put go through a table that the server makes of the rows
}

// row is one row. Its values are literals in buf.
type row struct {
	lead          int64 // number in the first column of the key, by which rows are sorted first
	from, key, to int   // buf[from:key] is the key, buf[key:keep] is put; each literal ends with a comma
	keep          int   // buf[keep:to] is keep
	sums          int
	null          bool // a part of the key is NULL, so no other key is equal to it
}

// columns returns the number of values of a row.
func (s *shape) columns() int { return s.keys + s.puts + s.adds + s.keeps }

// Add adds a row. It needs a value for each column, in the order key, put, add, keep.
// Values may be integers, floating-point numbers, strings, bools, []byte, time.Time,
// json.RawMessage, nil, driver.Valuer, named types of these, and pointers to them.
// Add copies them. [Set.Exec] returns the error if a value is wrong.
func (s *Set) Add(values ...any) {
	if s.err != nil {
		return
	}
	if len(values) != s.columns() {
		s.err = fmt.Errorf("a row of %s has %d values, want %d", s.table, len(values), s.columns())
		return
	}
	r := row{from: len(s.buf), sums: len(s.sums)}
	s.inspectKey(&r, values[:s.keys])
	at := 0
	r.key = s.literals(values, &at, s.keys)
	r.null = s.otherKeys && hasNull(s.keyOf(r))
	if s.asTable {
		r.keep = s.typedLiterals(values, &at)
	} else {
		r.keep = s.literals(values, &at, s.puts)
	}
	s.addSums(values[at : at+s.adds])
	at += s.adds
	r.to = s.literals(values, &at, s.keeps)
	s.all = append(s.all, r)
}

// inspectKey finds out how the key of a row can be compared.
func (s *Set) inspectKey(r *row, key []any) {
	for i, v := range key {
		n, is := integer(v)
		if i == 0 {
			lead, found := n, is
			if text, isText := v.(string); isText {
				lead, found = numberIn(text)
			}
			r.lead, s.leadVaries = lead, s.leadVaries || !found
		}
		if is {
			continue
		}
		s.otherKeys = true
		if s.numberKeys && s.err == nil {
			s.err = fmt.Errorf("a row of %s has a %T in its key: Update and Delete need integers", s.table, v)
		}
	}
}

// numberIn returns the number that the digits of a text make, such as 17 for
// "row-17". If a collation takes two texts for equal, they have the same number,
// because a collation may ignore case, accents or spaces, but not digits. numberIn
// returns false if the text may have other characters that mean digits, or if the
// column may read it as a number, a time, a UUID or an address.
func numberIn(text string) (n int64, found bool) {
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ' || c > '~' || c == ',':
			return 0, false
		case c >= '0' && c <= '9':
			n = n*10 + int64(c-'0') // it may overflow, because any order is good enough
		default:
			found = found || strings.IndexByte("ghijklmnopqrsuvwy", c|0x20) >= 0
		}
	}
	return n, found
}

// hasNull reports whether one of the literals is NULL. It is wrong for a string that
// contains NULL between commas. Then one row more is written, which does no harm.
func hasNull(key []byte) bool {
	return bytes.HasPrefix(key, []byte("NULL,")) || bytes.Contains(key, []byte(",NULL,"))
}

// literals appends the next n values and returns where they end.
func (s *Set) literals(values []any, at *int, n int) int {
	for range n {
		var err error
		if s.buf, err = appendLiteral(s.buf, values[*at]); err != nil && s.err == nil {
			s.err = fmt.Errorf("value %d of a row of %s: %w", *at+1, s.table, err)
		}
		s.buf = append(s.buf, ',')
		*at++
	}
	return len(s.buf)
}

// typedLiterals appends the values to put, and notes if a column has several types. The
// server would convert them to one, so a float in one row would round an integer in another.
func (s *Set) typedLiterals(values []any, at *int) int {
	if len(s.all) == 0 {
		s.types, s.mixed = make([]literalType, s.puts), false
	}
	for i, before := range s.types {
		from := len(s.buf)
		s.literals(values, at, 1)
		if t := typeOf(s.buf[from:]); t != nullLiteral {
			s.types[i], s.mixed = t, s.mixed || (before != nullLiteral && before != t)
		}
	}
	return len(s.buf)
}

// addSums stores the values of the columns to add.
func (s *Set) addSums(values []any) {
	for _, v := range values {
		n, is := integer(v)
		if !is && s.err == nil {
			s.err = fmt.Errorf("a row of %s adds a %T: want an integer", s.table, v)
		}
		s.sums = append(s.sums, n)
	}
}

// integer returns the value of an integer type. It returns false for other types and
// for numbers that are too large.
func integer(value any) (int64, bool) {
	switch v := value.(type) {
	case int64:
		return v, true
	case int:
		return int64(v), true
	case int32:
		return int64(v), true
	}
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return v.Int(), true
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return int64(v.Uint()), v.Uint() <= math.MaxInt64
	}
	return 0, false
}

// Len returns the number of rows that were added.
func (s *Set) Len() int { return len(s.all) }

// Exec writes the rows and empties the set. It may need several statements. They are
// in the handler's SQL transaction, so all rows are written or none.
func (s *Set) Exec(ctx context.Context) error {
	if s.err != nil {
		return s.tx.h.Fail(s.err)
	}
	err := s.each(func(query string, rows int) error {
		if s.upsert != nil && len(s.upsert.Add)+len(s.upsert.Sum) > 0 {
			return s.execAdding(ctx, query)
		}
		r, err := s.tx.send(ctx, multi.Statement{Text: query}, nil)
		if err != nil || !s.complete {
			return err
		}
		n, err := r.RowsAffected()
		if err == nil && n < int64(rows) {
			err = s.tx.h.Fail(&MissingRowsError{s.table, rows, rows - int(n)})
		}
		return err
	})
	s.buf, s.sums, s.all = s.buf[:0], s.sums[:0], s.all[:0]
	s.otherKeys, s.leadVaries = false, false
	return err
}

// MissingRowsError means that an [Update] has not found all of its rows. Nothing of
// the batch is applied.
type MissingRowsError struct {
	Table         string
	Rows, Missing int
}

func (e *MissingRowsError) Error() string {
	return fmt.Sprintf("%d of %d rows to be updated are not in table %s", e.Missing, e.Rows, e.Table)
}

// errRowTooLarge means that a single row does not fit into a statement.
var errRowTooLarge = errors.New("a row is larger than the server's max_allowed_packet")

// each calls do with the statements. None is larger than the server accepts.
func (s *Set) each(do func(query string, rows int) error) error {
	if s.err != nil {
		return s.err
	}
	s.arrange()
	out := append(make([]byte, 0, min(s.max, len(s.head)+len(s.tail)+len(s.buf)+len(s.all)*(4+21*s.adds))), s.head...)
	rows := 0
	flush := func() error {
		query := string(append(out, s.tail...))
		n := rows
		out, rows = append(out[:0], s.head...), 0
		return do(query, n)
	}
	for len(s.all) > 0 {
		size := len(out)
		rest := s.next(&out)
		if len(out)+len(s.tail) > s.max || (s.mixed && rows > 0) {
			if rows == 0 {
				return errRowTooLarge
			}
			out = out[:size]
			if err := flush(); err != nil {
				return err
			}
			continue
		}
		s.all = rest
		rows++
	}
	if rows == 0 {
		return nil
	}
	return flush()
}

// arrange removes rows that need not be written, and sorts the others if possible. The
// tables are then the same as if each row had been written alone, in the order in
// which it was added.
func (s *Set) arrange() {
	switch {
	case !s.ordered:
	case s.otherKeys && !s.binary:
		s.dropRepeated()
	default:
		s.sort()
	}
}

// dropRepeated handles keys that only the server can compare, since "sam" and "Sam", 1.0 and
// 1.00, or two times may be equal there. Rows that may have equal keys keep their
// order. If several rows have a key with the same bytes, only the first and the last
// row are needed: the first one for the values of keep and the spelling of the key, and
// the last one for the values of put.
func (s *Set) dropRepeated() {
	type ends struct{ first, last int }
	seen := make(map[string]ends, len(s.all))
	dropped := make([]bool, len(s.all))
	for i, r := range s.all {
		if r.null {
			continue
		}
		key := string(s.keyOf(r))
		e, again := seen[key]
		switch {
		case !again:
			seen[key] = ends{i, i}
			continue
		case s.puts == 0 && addAll(s.sumsOf(s.all[e.first]), s.sumsOf(r)):
			dropped[i] = true
			continue
		case e.last != e.first && addAll(s.sumsOf(r), s.sumsOf(s.all[e.last])):
			dropped[e.last] = true
		}
		seen[key] = ends{e.first, i}
	}
	kept := s.all[:0]
	for i, r := range s.all {
		if !dropped[i] {
			kept = append(kept, r)
		}
	}
	s.all = kept
	if !s.leadVaries {
		slices.SortStableFunc(s.all, func(a, b row) int { return cmp.Compare(a.lead, b.lead) })
	}
}

// sort sorts the rows by key, and rows with equal keys in the order in which they were
// added. So all partitions lock rows in the same order. Numbers are in ascending order,
// so that the server reads the index once from beginning to end.
func (s *Set) sort() {
	compare := func(a, b row) int {
		if c := cmp.Compare(a.lead, b.lead); c != 0 {
			return c
		}
		if c := bytes.Compare(s.keyOf(a), s.keyOf(b)); c != 0 {
			return c
		}
		return cmp.Compare(a.from, b.from)
	}
	if !slices.IsSortedFunc(s.all, compare) {
		slices.SortFunc(s.all, compare)
	}
}

func (s *Set) keyOf(r row) []byte { return s.buf[r.from:r.key] }

func (s *Set) sumsOf(r row) []int64 { return s.sums[r.sums : r.sums+s.adds] }

// sorted reports whether rows with equal keys are next to each other.
func (s *Set) sorted() bool { return s.ordered && (s.binary || !s.otherKeys) }

// next writes the first row and returns the remaining ones. It merges the row with
// those after it that have the same key: put comes from the last one, keep from the
// first one, and the values of add are summed up. If a sum would overflow, the rest
// is written as another row, and the database adds it.
func (s *Set) next(out *[]byte) []row {
	first, last, n := s.all[0], s.all[0], 1
	var few [8]int64
	sums := append(few[:0], s.sumsOf(first)...)
	for s.sorted() && n < len(s.all) && s.all[n].lead == first.lead && bytes.Equal(s.keyOf(s.all[n]), s.keyOf(first)) {
		if !addAll(sums, s.sumsOf(s.all[n])) {
			break
		}
		last = s.all[n]
		n++
	}
	b := *out
	if b[len(b)-1] == ')' {
		b = append(b, ',')
	}
	b = append(append(b, s.before...), '(')
	b = append(b, s.keyOf(first)...)
	b = append(b, s.buf[last.key:last.keep]...)
	for _, sum := range sums {
		b, _ = appendLiteral(b, sum)
		b = append(b, ',')
	}
	b = append(b, s.buf[first.keep:first.to]...)
	b[len(b)-1] = ')'
	*out = b
	return s.all[n:]
}

// addAll adds the numbers in more to sums. If one of them would overflow, it changes
// nothing and returns false.
func addAll(sums, more []int64) bool {
	for i, m := range more {
		if (m > 0 && sums[i] > math.MaxInt64-m) || (m < 0 && sums[i] < math.MinInt64-m) {
			return false
		}
	}
	for i, m := range more {
		sums[i] += m
	}
	return true
}

// statementMax returns the largest size of a statement of a set: what the server
// accepts, but at most 16 MiB.
func (f *facts) statementMax() int { return min(f.packet, 16<<20) - 1<<10 }

// quote quotes a name, which may consist of a schema and a table.
func quote(name string) string {
	return xslices.Join(strings.Split(name, "."), ".", sqldialect.MySQL.Quote)
}

// set returns an empty set for a handler. If the handle can't be used any more, Exec
// returns the error.
func (t *Tx) set(s shape) *Set {
	return &Set{shape: s, tx: t, max: t.statementMax()}
}
