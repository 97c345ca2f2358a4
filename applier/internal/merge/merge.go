// Package merge turns consecutive executions of one INSERT into a statement with several rows. That saves the server
// most of its work for each row. The order of the rows, and of all other statements, stays.
package merge

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Insert is an INSERT of one row. It has no subquery, and calls no function that might miss the rows before it.
type Insert struct {
	Text       string // without comments and semicolon
	Table      string // as it is written
	Row, Tail  string // the end of Text
	Parameters int

	numbered sync.Map // a text for each number of rows
	refused  atomic.Bool
}

// ErrNoticed means that a step must be done again, because a merged statement may have differed from single ones.
var ErrNoticed = errors.New("a statement was merged with others, and has no result of its own: return this error")

// Refuse keeps the statement single from now on, and returns [ErrNoticed].
func (i *Insert) Refuse() error {
	i.refused.Store(true)
	return ErrNoticed
}

// parametersMax keeps a merged statement far below the 65,535 parameters that PostgreSQL takes.
const parametersMax = 500

// parse returns nil if a text can't be merged.
func parse(d sqldialect.Dialect, text string) *Insert {
	if strings.Contains(text, "/*!") || strings.Contains(text, "/*M!") || strings.Contains(text, "/*+") {
		return nil
	}
	text = strings.TrimRight(sqllex.WithoutComments(d, text), "; \t\r\n")
	head, rest := sqllex.Scan(d, text).Cut("values")
	if !head.Take("insert", "into") || !rest.At(0).Is("(") {
		return nil
	}
	first := head.At(0)
	_, name := head.TakeName()
	if name.Kind == sqllex.None || head.Index("select", "table", "with") < len(head) {
		return nil
	}

	end, parameters := 1, 0
	for ; !rest.At(end).Is(")"); end++ {
		switch t := rest.At(end); {
		case t.Kind == sqllex.None, t.Is("(", "select", ";", "next"):
			return nil
		case t.Kind == sqllex.Placeholder && d == sqldialect.MySQL:
			parameters++
		case t.Kind == sqllex.Placeholder:
			parameters = max(parameters, numberOf(t))
		}
	}
	tail := rest[end+1:]
	for i, t := range tail {
		if t.IsName() && tail.At(i+1).Is("(") && !t.Is("conflict", "values", "greatest", "least", "coalesce") {
			return nil
		}
		if t.Kind == sqllex.Placeholder || t.Unterminated || t.Is("select", "returning", ";") || i == 0 && t.Is(",") {
			return nil
		}
	}
	if parameters == 0 || parameters > parametersMax {
		return nil
	}
	return &Insert{Text: text, Table: text[first.Start:name.End()], Row: text[rest[0].Start:rest[end].End()], Tail: text[rest[end].End():], Parameters: parameters}
}

// numberOf returns the number of a placeholder of PostgreSQL, or 0 for the operator ?.
func numberOf(t sqllex.Token) int {
	n, _ := strconv.Atoi(t.Text[1:])
	return n
}

// Numbered returns the text for some rows, with the placeholders of PostgreSQL.
func (i *Insert) Numbered(rows int) string {
	if text, known := i.numbered.Load(rows); known {
		return text.(string)
	}

	all := make([]string, rows)
	for row := range all {
		done := 0
		for t := range sqllex.All(sqldialect.PostgreSQL, i.Row) {
			if t.Kind == sqllex.Placeholder && numberOf(t) > 0 {
				all[row] += i.Row[done:t.Start] + "$" + strconv.Itoa(row*i.Parameters+numberOf(t))
				done = t.End()
			}
		}
		all[row] += i.Row[done:]
	}
	text := strings.TrimSuffix(i.Text, i.Row+i.Tail) + strings.Join(all, ",") + i.Tail
	i.numbered.Store(rows, text)
	return text
}

// Cache finds the statements that can be merged. Its zero value is ready, and it is safe for concurrent use.
type Cache struct {
	mu  sync.Mutex
	all map[string]*Insert
}

// Limits of a Cache. Further texts are not merged.
const (
	textsMax     = 1024
	textBytesMax = 4 << 10
)

// Find returns nil if a text can't be merged.
func (c *Cache) Find(d sqldialect.Dialect, text string) *Insert {
	if len(text) > textBytesMax {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	insert, known := c.all[text]
	if !known && len(c.all) < textsMax {
		if c.all == nil {
			c.all = map[string]*Insert{}
		}
		insert = parse(d, text)
		c.all[text] = insert
	}
	if insert == nil || insert.refused.Load() {
		return nil
	}
	return insert
}
