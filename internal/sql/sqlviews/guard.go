package sqlviews

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Guard is an SQL condition that says what a change relies on. A database can fail over between two
// transactions and lose the first one, without any error. So a guard is evaluated in the transaction
// of the change. It takes no locks.
type Guard string

// ErrChanged means that a [Guard] was false, and nothing was executed. Read the state again.
var ErrChanged = errors.New("the database has changed meanwhile, as after a failover")

// codeChanged is the SQLSTATE with which PostgreSQL reports a false guard.
const codeChanged = "WZG01"

// Require returns [ErrChanged] unless all guards are true in a transaction.
func Require(ctx context.Context, tx sqltable.Conn, guards ...Guard) error {
	for _, g := range guards {
		rows, err := sqltable.Strings(ctx, tx, 1, fmt.Sprintf("SELECT CASE WHEN %s THEN 'true' ELSE 'false' END", g))
		if err != nil {
			return err
		}
		if rows[0][0] != "true" {
			return ErrChanged
		}
	}
	return nil
}

// requirePostgreSQL is [Require] as the beginning of a script.
func requirePostgreSQL(guards []Guard) string {
	var script strings.Builder
	for _, g := range guards {
		block := fmt.Sprintf("BEGIN IF (%s) IS NOT TRUE THEN RAISE SQLSTATE '%s'; END IF; END", g, codeChanged)
		script.WriteString("DO " + sqldialect.PostgreSQL.QuoteText(block) + ";\n")
	}
	return script.String()
}
