package verdicts

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Migrations is the state of a version table of goose. Goose deletes a row when it goes down, and gives a new ID to
// each row that it inserts. So the state also changes if a migration is undone and applied again.
type Migrations struct {
	Schema  string `json:"schema,omitempty"` // unless it is the view's own
	Table   string `json:"table"`
	Rows    int64  `json:"rows"`
	LastID  int64  `json:"last_id"`
	Version int64  `json:"version"` // the highest one
}

// Current returns the state that the same table has in a database now.
func (m Migrations) Current(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect) (Migrations, error) {
	name := d.Quote(m.Table)
	if m.Schema != "" {
		name = d.Quote(m.Schema) + "." + name
	}

	query := "SELECT count(*), coalesce(max(id), 0), coalesce(max(version_id), 0) FROM " + name
	if err := sqltable.First(ctx, c, query, &m.Rows, &m.LastID, &m.Version); err != nil {
		return m, fmt.Errorf("read goose's version table %s: %w", m.Table, err)
	}
	return m, nil
}

// NoteEarlierRelease sets [Entry.EarlierRelease] in the entries of all views that have seen a version table. It does
// nothing if the user may not read them.
func NoteEarlierRelease(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect, table string, last int64) error {
	readable, err := sqlcatalog.On(c, d).Readable(ctx, heartbeat.Table)
	if err != nil || !readable {
		return err
	}
	rows, err := sqltable.Strings(ctx, c, 2, "SELECT id, state FROM "+heartbeat.Table+" WHERE kind = '"+kind+"'")
	if err != nil {
		return err
	}

	update := d.Placeholders("UPDATE " + heartbeat.Table + " SET id = ?, state = ? WHERE id = ?")
	for _, row := range rows {
		var e Entry
		if err := json.Unmarshal([]byte(row[1]), &e); err != nil {
			return err
		}
		if e.Migrations == nil || !strings.EqualFold(withoutSchema(e.Migrations.Table), withoutSchema(table)) {
			continue
		}

		e.EarlierRelease = last
		state, _ := json.Marshal(e) // strings and numbers can't fail
		if err := c.Exec(ctx, update, rand.Text(), string(state), row[0]); err != nil {
			return err
		}
	}
	return nil
}

func withoutSchema(table string) string { return table[strings.LastIndex(table, ".")+1:] }
