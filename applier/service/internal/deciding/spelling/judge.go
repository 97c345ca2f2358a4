package spelling

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Why a key is refused.
var (
	ErrTaken = errors.New("it is in use with another spelling, which the database takes for the same: write it as it was first written")
	ErrUnfit = errors.New("the tables can't hold it")
)

// Judge says which spelling owns a key. Its methods may be called concurrently.
type Judge struct {
	Table   string
	columns []*Column // they all compare in the same way
}

// Judges returns one judge for each loose way in which the keys of an entity are compared. The name of
// its table depends on that way, so a column that is altered gets a new one.
func Judges(entity string, columns []*Column) (all []*Judge) {
	for _, c := range columns {
		if !c.Loose {
			continue
		}
		sum := xxh3.HashString(entity+" "+folded(c.folds, strings.ToLower(c.definition()))) >> 40
		table := viewstate.SpellingsTable(entity, sum)
		if i := slices.IndexFunc(all, func(j *Judge) bool { return j.Table == table }); i < 0 {
			all = append(all, &Judge{table, []*Column{c}})
		} else if !slices.ContainsFunc(all[i].columns, func(other *Column) bool { return other.holders == c.holders }) {
			all[i].columns = append(all[i].columns, c)
		}
	}
	return all
}

// Column returns the column that the judge imitates.
func (j *Judge) Column() *Column { return j.columns[0] }

// Create returns the statement that creates the table.
func (j *Judge) Create() string {
	c := j.Column()
	end := [...]string{sqldialect.SQLite: "BLOB NOT NULL) WITHOUT ROWID", sqldialect.PostgreSQL: "BYTEA NOT NULL)", sqldialect.MySQL: "BLOB NOT NULL) ENGINE=InnoDB"}
	return "CREATE TABLE IF NOT EXISTS " + j.Table + " (entity_key " + c.definition() + " NOT NULL PRIMARY KEY, spelling " + end[c.dialect]
}

// insert returns a statement that leaves out rows whose key is there.
func (j *Judge) insert(rows string) string {
	keep := " ON CONFLICT DO NOTHING"
	if j.Column().dialect == sqldialect.MySQL {
		keep = " ON DUPLICATE KEY UPDATE entity_key = " + j.Table + ".entity_key"
	}
	return "INSERT INTO " + j.Table + " (entity_key, spelling) " + rows + keep
}

// Try returns an error unless the table is there, with all privileges. It changes nothing.
func (j *Judge) Try(ctx context.Context, c sqltable.Conn) error {
	return c.Exec(ctx, j.insert("SELECT o.entity_key, o.spelling FROM "+j.Table+" o WHERE 1 = 0"))
}

// Concerns reports whether a key can have other spellings.
func (j *Judge) Concerns(key string) bool {
	if !j.Column().numbers {
		return true
	}
	_, err := strconv.ParseFloat(strings.TrimSpace(key), 64)
	return !errors.Is(err, strconv.ErrSyntax)
}

// Owns reports whether a spelling has claimed its key. The error is ErrTaken if another one has, or if the service's
// own table has only others. means says whether the program would make this key of a text in that table.
func (j *Judge) Owns(ctx context.Context, c sqltable.Conn, key string, means func(held string) bool) (bool, error) {
	if owns, err := j.claimed(ctx, c, key); owns || err != nil {
		return owns, err
	}
	taken := false
	for _, column := range j.columns {
		if column.holders == "" {
			continue
		}
		rows, err := sqltable.Strings(ctx, c, 1, column.holders, key)
		if err != nil {
			return false, err
		}
		for _, row := range rows {
			held := row[0]
			padded := column.Base == "char" || column.Base == "bpchar" // it does not tell how many spaces the key had
			if padded {
				held = strings.TrimRight(held, " ")
			}
			if taken = true; held == key || padded && held == strings.TrimRight(key, " ") || means(held) {
				return false, nil
			}
		}
	}
	if taken {
		return false, ErrTaken
	}
	return false, nil
}

func (j *Judge) claimed(ctx context.Context, c sqltable.Conn, key string) (owns bool, _ error) {
	column := j.Column()
	err := c.Query(ctx, "SELECT spelling FROM "+j.Table+" WHERE entity_key = "+column.key(column.dialect.Placeholders("?")), []any{key}, func(rows sqltable.Scanner) error {
		if !rows.Next() {
			return nil
		}
		var owner []byte
		if err := rows.Scan(&owner); err != nil {
			return err
		}
		if owns = string(owner) == key; !owns {
			return ErrTaken
		}
		return nil
	})
	return owns, err
}

// Claim makes a spelling the owner of its key, unless another one was faster. After an error, the caller must roll back.
func (j *Judge) Claim(ctx context.Context, c sqltable.Conn, key string) error {
	column := j.Column()
	first, second := "?", "?"
	if column.dialect == sqldialect.PostgreSQL {
		first, second = "$1", "$2"
	}
	if err := c.Exec(ctx, j.insert("VALUES ("+column.key(first)+", "+second+")"), key, append([]byte{}, key...)); err != nil {
		return err
	}
	owns, err := j.claimed(ctx, c, key)
	if err == nil && !owns { // the column has rounded or cut it
		return ErrUnfit
	}
	return err
}

// Record claims the keys of committed transactions, in their order. No key makes it fail: it leaves out those that could.
func (j *Judge) Record(ctx context.Context, c sqltable.Conn, keys []string) error {
	column := j.Column()
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !j.Concerns(key) || !column.surelyHolds(key) })
	size := [...]int{sqldialect.SQLite: 1, sqldialect.PostgreSQL: 4096, sqldialect.MySQL: 64}[column.dialect]
	for part := range slices.Chunk(keys, size) {
		args, spellings := make([]any, 0, 2*len(part)), make([][]byte, len(part))
		for i, key := range part {
			spellings[i] = append([]byte{}, key...)
			args = append(args, key, spellings[i])
		}
		statement := j.insert("VALUES " + strings.Repeat(", ("+column.key("?")+", ?)", len(part))[2:])
		switch column.dialect {
		case sqldialect.PostgreSQL:
			statement, args = j.insert("SELECT "+column.key("k")+", s FROM unnest($1::text[], $2::bytea[]) AS u (k, s)"), []any{part, spellings}
		case sqldialect.MySQL:
			statement = strings.Replace(statement, "INSERT", "INSERT IGNORE", 1)
		default:
		}
		if err := c.Exec(ctx, statement, args...); err != nil {
			return fmt.Errorf("write %s: %w", j.Table, err)
		}
	}
	return nil
}

var uuidText = regexp.MustCompile(`^(?:[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:xdigit:]]{32})$`)

// recordedMax is the length of the longest key that fits every index, in bytes.
const recordedMax = mysqlKeyMax

func (c *Column) surelyHolds(key string) bool {
	if len(key) > recordedMax || !utf8.ValidString(key) || strings.Contains(key, "\x00") {
		return false
	}
	switch runes := utf8.RuneCountInString(key); {
	case c.text():
		return (c.Length == 0 || runes <= c.Length) && (runes == len(key) || c.Unicode() || c.dialect == sqldialect.MySQL)
	case c.Base == "uuid":
		return uuidText.MatchString(key)
	}
	bits := map[string]int{"smallint": 16, "int": 32, "integer": 32, "bigint": 64}[c.Base]
	_, err := strconv.ParseInt(key, 10, bits)
	return bits > 0 && err == nil
}
