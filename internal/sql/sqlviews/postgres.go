package sqlviews

import (
	"context"
	"database/sql"
	_ "embed"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

//go:embed postgres.sql
var block string

// The codes of the errors that postgres.sql raises.
const (
	codeWrongSQL = "WZ001"
	codeNeeded   = "WZ002"
)

// publishPostgreSQL makes a change in one transaction. The server runs it without the client, so readers
// never wait for the network, or for a frozen process.
func publishPostgreSQL(ctx context.Context, db *sql.DB, c *Change) error {
	text, _ := json.Marshal(Change{Version: c.Version, Own: c.Own, Stale: c.Stale, Gone: c.Gone, Locks: c.Locks, AnyType: c.AnyType}) // its types can't fail
	change := sqldialect.PostgreSQL.QuoteText(string(text))
	views := []string{"SELECT set_config('waltz.change', " + change + ", true)", prepareRetyping(), block, DropWitnesses}
	script := slices.Concat(c.Record, views, closeNewViews(c), c.Then)
	endingWith := func(end ...string) func(sqltable.Conn) error {
		return func(tx sqltable.Conn) error { return brieflyPostgreSQL(ctx, tx, slices.Concat(script, end), c.Guards) }
	}
	var err error
	if c.Within == nil {
		err = endingWith()(sqltable.Standard(db))
	} else if err = sqltable.InTransaction(ctx, db, endingWith("ROLLBACK AND CHAIN")); err == nil {
		err = c.Within(ctx, endingWith("COMMIT AND CHAIN"))
	}
	switch sqltable.SQLState(err) {
	case codeWrongSQL:
		return WrongSQL(raised(err))
	case codeNeeded:
		return Needed(raised(err))
	}
	return err
}

// raised returns the two parts of an error of postgres.sql, whose message is a JSON array.
func raised(err error) (object string, cause error) {
	var parts [2]string
	_, message, _ := strings.Cut(err.Error(), "[")
	if json.NewDecoder(strings.NewReader("["+message)).Decode(&parts) != nil {
		return "(unknown)", err
	}
	return parts[0], errors.New(parts[1])
}
