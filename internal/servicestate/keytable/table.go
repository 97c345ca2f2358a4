// Package keytable owns the table waltz_personal_keys, which has the wrapped keys of personal data. Services and
// backups share it. It never sees a master secret. docs/reference/sealed-values.md describes the rows.
package keytable

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// All rows are in one table, so that no restore separates the keys from the marks.
const (
	RootRow    = "vault"   // has the root key
	PersonRows = "person." // each has a person's key, or Erased
	LoadedRows = "loaded." // each has a further key of a person from a backup, until a service has wrapped it again
	Erased     = "erased"

	// PageRows is the number of rows that one statement should name.
	PageRows = 500
)

// ErrKeyMissing means that a key was lost, although its person was not erased.
var ErrKeyMissing = errors.New("keys of personal data are missing: check WALTZ_KEYS_DB and WALTZ_KEYS_SECRET, or load the keys from a backup or a dump of the table waltz_personal_keys")

// ErrInvisible means that the table does not exist, or that the user has no right to see it.
var ErrInvisible = errors.New("the user sees no table waltz_personal_keys, perhaps for lack of a grant")

// Table is the table of keys. Each row has a name and a content.
type Table struct {
	DB      *sql.DB
	Dialect sqldialect.Dialect
	Address string // of the database, as a URL; it may be empty
	RootID  string // once it is set, Get fails if the table was emptied or replaced
}

// KeyID returns the ID of a wrapped key, or "" for any other content.
func KeyID(content string) string {
	if parts := strings.Split(content, "."); len(parts) == 3 && strings.HasPrefix(parts[0], "key") {
		return parts[1]
	}
	return ""
}

// Exists reports whether the database has the table.
func (t Table) Exists(ctx context.Context) (bool, error) {
	return sqlcatalog.On(sqltable.Standard(t.DB), t.Dialect).Exists(ctx, "waltz_personal_keys")
}

// Create creates the table, unless it exists.
func (t Table) Create(ctx context.Context) error {
	if exists, err := t.Exists(ctx); err != nil || exists {
		return err
	}

	err := sqlcatalog.On(sqltable.Standard(t.DB), t.Dialect).Create(ctx, "CREATE TABLE IF NOT EXISTS waltz_personal_keys "+[]string{
		sqldialect.SQLite:     `(name TEXT PRIMARY KEY, content TEXT NOT NULL)`,
		sqldialect.PostgreSQL: `(name TEXT COLLATE "C" PRIMARY KEY, content TEXT NOT NULL)`,
		sqldialect.MySQL:      `(name VARBINARY(255) PRIMARY KEY, content BLOB NOT NULL) ENGINE=InnoDB`,
	}[t.Dialect])
	if err != nil {
		return fmt.Errorf("create waltz_personal_keys: %w; run the command migrate, or service.Migrate, as the owner of the keys' database", err)
	}
	return nil
}

// Get returns the root key's row and the named rows, from one statement.
func (t Table) Get(ctx context.Context, names ...string) (map[string]string, error) {
	rows, err := t.query(ctx, "name IN ('vault'"+strings.Repeat(", ?", len(names))+")", names...)
	if err == nil && t.RootID != "" && KeyID(rows[RootRow]) != t.RootID {
		return nil, ErrKeyMissing
	}
	return rows, err
}

// Each calls do with each row whose name has a prefix.
func (t Table) Each(ctx context.Context, prefix string, do func(name, content string) error) error {
	for after := prefix; ; {
		rows, err := t.query(ctx, fmt.Sprint("name > ? AND name < ? ORDER BY name LIMIT ", PageRows), after, prefix+"~")
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, after = range slices.Sorted(maps.Keys(rows)) {
			if err := do(after, rows[after]); err != nil {
				return err
			}
		}
	}
}

func (t Table) query(ctx context.Context, where string, args ...string) (map[string]string, error) {
	query := t.Dialect.Placeholders("SELECT name, content FROM waltz_personal_keys WHERE " + where)
	values := xslices.Map(args, func(s string) any { return s })

	rows := map[string]string{}
	var name, content string
	err := sqltable.Each(ctx, sqltable.Standard(t.DB), query, values, []any{&name, &content}, func() { rows[name] = content })
	return rows, Unavailable(err)
}

// Swap changes a row, if it still has the old content. "" stands for no row. An erasure replaces any content.
type Swap struct{ Name, Old, Content string }

// Write commits swaps together and durably. The caller reads the rows again to learn which swaps have applied.
func (t Table) Write(ctx context.Context, swaps ...Swap) error {
	if len(swaps) == 0 {
		return nil
	}

	conn, err := t.DB.Conn(ctx)
	if err != nil {
		return Unavailable(err)
	}
	defer conn.Close()
	_ = conn.Raw(checkReplicated) // that of an earlier user does not count

	err = sqltable.InTransaction(ctx, conn, func(tx sqltable.Conn) (err error) {
		if t.Dialect == sqldialect.PostgreSQL { // the role may have other defaults
			err = tx.Exec(ctx, `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL client_min_messages = warning;
				SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') <> 'remote_apply'`)
		}
		for i := 0; err == nil && i < len(swaps); i++ {
			statement, args := t.statement(swaps[i])
			err = tx.Exec(ctx, t.Dialect.Placeholders(statement), args...)
		}
		return err
	})
	if err != nil {
		return Unavailable(err)
	}
	return Unavailable(conn.Raw(checkReplicated))
}

// checkReplicated fails after a commit that PostgreSQL has reported as a success without the standby's answer.
func checkReplicated(conn any) error {
	if c, knows := conn.(interface{ Unreplicated() bool }); knows && c.Unreplicated() {
		return errors.New("the wait for the synchronous standby was canceled")
	}
	return nil
}

func (t Table) statement(s Swap) (string, []any) {
	upsert := "INSERT INTO waltz_personal_keys (name, content) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET content = "
	if t.Dialect == sqldialect.MySQL {
		upsert = "INSERT INTO waltz_personal_keys (name, content) VALUES (?, ?) ON DUPLICATE KEY UPDATE content = "
	}

	switch {
	case s.Content == Erased:
		return upsert + "?", []any{s.Name, Erased, Erased}
	case s.Old == "":
		return upsert + "waltz_personal_keys.content", []any{s.Name, s.Content}
	case s.Content == "":
		return "DELETE FROM waltz_personal_keys WHERE name = ? AND content = ?", []any{s.Name, s.Old}
	}
	return "UPDATE waltz_personal_keys SET content = ? WHERE name = ? AND content = ?", []any{s.Content, s.Name, s.Old}
}

// unavailableError is a failure after which a request can be sent again.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() []error { return []error{e.error, waltz.ErrUnavailable} }

// Unavailable marks an error of the keys as temporary. It returns nil for nil.
func Unavailable(err error) error {
	if err == nil {
		return nil
	}
	return unavailableError{fmt.Errorf("use the keys of personal data: %w", err)}
}
