package reaction

import (
	"context"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sqltable"
)

// ErrorsTable has the last error of each task that is set aside. It is only for people: it is lost with the database, and
// nothing depends on it.
const ErrorsTable = "waltz_reaction_errors"

// CreateErrors returns the statement that creates that table.
func CreateErrors(d sqltable.Dialect) string {
	const create = `CREATE TABLE IF NOT EXISTS waltz_reaction_errors (task VARCHAR(255) PRIMARY KEY, failed_at BIGINT NOT NULL, attempts INTEGER NOT NULL, error TEXT NOT NULL)`
	if d == sqltable.MySQL {
		return create + d.TableOptions()
	}
	return create
}

// Failure says why a task was set aside.
type Failure struct {
	At       time.Time
	Attempts int // in its last round
	Error    string
}

// errorBytesMax limits the text of an error in the table.
const errorBytesMax = 2000

// StoreFailure replaces the failure of a task. With nil, it only deletes it.
func StoreFailure(ctx context.Context, c sqltable.Conn, d sqltable.Dialect, t Task, f *Failure) error {
	err := c.Exec(ctx, d.Placeholders(`DELETE FROM waltz_reaction_errors WHERE task = ?`), t.DoneKey())
	if err != nil || f == nil {
		return err
	}
	text := strings.ToValidUTF8(strings.ReplaceAll(f.Error[:min(len(f.Error), errorBytesMax)], "\x00", "\uFFFD"), "\uFFFD")
	const insert = `INSERT INTO waltz_reaction_errors (task, failed_at, attempts, error) VALUES (?, ?, ?, ?)`
	return c.Exec(ctx, d.Placeholders(insert), t.DoneKey(), f.At.UnixMicro(), f.Attempts, text)
}

// Failures returns the failures of a page of tasks, as far as the database has them.
func (x *Index) Failures(ctx context.Context, page []Aside) (map[Task]Failure, error) {
	all, keys := map[Task]Failure{}, make([]any, len(page))
	if len(page) == 0 {
		return all, nil
	}
	for i := range page {
		keys[i] = page[i].DoneKey()
	}
	var (
		key string
		at  int64
		f   Failure
	)
	query := `SELECT task, failed_at, attempts, error FROM waltz_reaction_errors WHERE task IN (?` + strings.Repeat(",?", len(page)-1) + `)`
	return all, x.each(ctx, query, keys, []any{&key, &at, &f.Attempts, &f.Error}, func() {
		t, _, _ := parseKey(key)
		f.At = time.UnixMicro(at).UTC()
		all[t] = f
	})
}
