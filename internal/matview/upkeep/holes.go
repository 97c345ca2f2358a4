package upkeep

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// keySet has keys of a table, for the holes of statements.
type keySet struct {
	types []schema.Type    // of the columns of the key
	rows  [][]schema.Value // each begins with these columns

	// These are made when a statement needs them.
	args        []any
	query, list string
}

// Fill implements [Keys].
func (c *Changes) Fill(statement ivm.SQL, number int64, written bool) (query string, args []any) {
	empty := false
	statement.Fill(func(h ivm.Hole, table string) string {
		empty = empty || h == ivm.Keys && len(c.keysOf(table, written).rows) == 0
		return ""
	})
	if empty && !c.Trial {
		return "", nil
	}
	first := map[string]int{} // by table: the number of its first argument
	add := func(name string, values ...any) int {
		if first[name] == 0 {
			first[name] = len(args) + 1
			args = append(args, values...)
		}
		return first[name]
	}
	query = statement.Fill(func(h ivm.Hole, table string) string {
		switch {
		case h == ivm.Batch && c.Dialect == sqldialect.MySQL:
			return strconv.FormatInt(number, 10)
		case h == ivm.Batch:
			return fmt.Sprintf("$%d::bigint", add("", number))
		}
		switch k := c.keysOf(table, written); {
		case c.Dialect == sqldialect.PostgreSQL:
			return k.postgres(add(table, k.arrays()...))
		case c.Dialect == sqldialect.SQLite:
			return k.sqlite(add(table, k.jsonArgument()))
		case h == ivm.List:
			return k.mysqlList()
		default:
			return k.mysqlTable()
		}
	})
	return query, args
}

// each joins a text for each column of the key. n begins at 1.
func (k *keySet) each(text func(n int, t *schema.Type) string) string {
	all := make([]string, len(k.types))
	for i := range all {
		all[i] = text(i+1, &k.types[i])
	}
	return strings.Join(all, ", ")
}

func (k *keySet) arrays() []any {
	for i := len(k.args); i < len(k.types); i++ {
		k.args = append(k.args, sqltable.Array(&k.types[i], k.rows, i))
	}
	return k.args
}

func (k *keySet) postgres(first int) string {
	distinct := ""
	if slices.ContainsFunc(k.types, schema.Type.Loose) { // 1.0 and 1.00 name one row
		distinct = "DISTINCT "
	}
	return fmt.Sprintf("(SELECT %s%s FROM unnest(%s) AS u(%s))", distinct,
		k.each(func(n int, t *schema.Type) string {
			_, cast := sqltable.ArrayType(t)
			return fmt.Sprintf("c%d%s AS k%[1]d", n, cast)
		}),
		k.each(func(n int, t *schema.Type) string {
			array, _ := sqltable.ArrayType(t)
			return fmt.Sprintf("$%d::%s[]", first+n-1, array)
		}),
		k.each(func(n int, _ *schema.Type) string { return fmt.Sprint("c", n) }))
}

// json returns the keys as an array. A key of several columns is an array, too.
func (k *keySet) json(d sqldialect.Dialect) string {
	b := []byte{'['}
	for i, r := range k.rows {
		if i > 0 {
			b = append(b, ',')
		}
		if len(k.types) > 1 {
			b = append(b, '[')
		}
		for c := range len(k.types) {
			if c > 0 {
				b = append(b, ',')
			}
			b = appendKeyJSON(b, d.Argument(r[c], &k.types[c]))
		}
		if len(k.types) > 1 {
			b = append(b, ']')
		}
	}
	return string(append(b, ']'))
}

func appendKeyJSON(b []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(b, v, 10)
	case float64:
		if math.IsInf(v, 0) {
			return fmt.Appendf(b, "%.0fe999", math.Copysign(9, v))
		}
		return strconv.AppendFloat(b, v, 'e', -1, 64)
	case []byte:
		value = hex.EncodeToString(v)
	}
	text, _ := json.Marshal(value) // a string or a boolean, which can't fail
	return append(b, text...)
}

func (k *keySet) jsonArgument() any {
	if k.args == nil {
		k.args = []any{k.json(sqldialect.SQLite)}
	}
	return k.args[0]
}

func (k *keySet) sqlite(argument int) string {
	return fmt.Sprintf("(SELECT %s FROM json_each(?%d))", k.each(func(n int, t *schema.Type) string {
		value := "value"
		if len(k.types) > 1 {
			value = fmt.Sprint("value ->> ", n-1)
		}
		if t.Kind == schema.Bytes {
			value = "unhex(" + value + ")"
		}
		return fmt.Sprint(value, " AS k", n)
	}), argument)
}

func (k *keySet) mysqlTable() string {
	if k.query != "" {
		return k.query
	}
	k.query = fmt.Sprintf("(SELECT %s FROM JSON_TABLE(%s, '$[*]' COLUMNS (%s)) AS j)", k.each(func(n int, t *schema.Type) string {
		if t.Kind == schema.Bytes {
			return fmt.Sprintf("UNHEX(c%d) AS k%[1]d", n)
		}
		return fmt.Sprintf("c%d AS k%[1]d", n)
	}), sqldialect.MySQL.QuoteText(k.json(sqldialect.MySQL)), k.each(func(n int, t *schema.Type) string {
		kind, path := sqldialect.MySQL.TypeOf(*t), "$"
		if t.Kind == schema.Text || t.Kind == schema.UUID || t.Kind == schema.Bytes {
			kind = fmt.Sprintf("varchar(%d) CHARACTER SET utf8mb4 %s", 2*max(t.Length, sqltable.KeyLength), strings.ReplaceAll(sqldialect.Collation, "=", " "))
		}
		if len(k.types) > 1 {
			path = fmt.Sprintf("$[%d]", n-1)
		}
		return fmt.Sprintf("c%d %s PATH '%s'", n, kind, path)
	}))
	return k.query
}

// mysqlList returns the keys as constants, which MySQL sorts and searches. It could run a subquery once for
// each row.
func (k *keySet) mysqlList() string {
	if k.list != "" {
		return k.list
	}
	all := make([]string, len(k.rows))
	for i, r := range k.rows {
		all[i] = k.each(func(n int, t *schema.Type) string { return sqldialect.MySQL.Literal(r[n-1], t) })
	}
	if len(all) == 0 {
		all = []string{k.each(func(int, *schema.Type) string { return "NULL" })}
	}
	k.list = "((" + strings.Join(all, "),(") + "))"
	return k.list
}
