package logdb

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// versionTable is goose's table. It also marks a schema as that of a log.
const versionTable = pgaddress.LogVersionTable

// schemaState is what the catalog says about the log's schema and the role's rights.
type schemaState struct {
	Role      string // quoted
	Exists    bool
	IsLog     bool
	AnyTable  string
	MayCreate bool
	MayUse    bool
	MayCall   bool
	MayWrite  bool // any table, in any way
}

const stateQuery = `SELECT quote_ident(current_user), n.oid IS NOT NULL,
		bool_or(relname = '` + versionTable + `') IS TRUE, coalesce(min(relname::text), ''),
		coalesce(has_schema_privilege(n.oid, 'CREATE') AND has_schema_privilege(n.oid, 'USAGE'), has_database_privilege(current_database(), 'CREATE')),
		bool_and(has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
			AND ($2::boolean OR has_table_privilege(c.oid, 'INSERT') AND has_table_privilege(c.oid, 'UPDATE') AND has_table_privilege(c.oid, 'DELETE'))) IS TRUE,
		NOT EXISTS (SELECT FROM pg_proc p WHERE pronamespace = n.oid AND NOT has_function_privilege(p.oid, 'EXECUTE')),
		bool_or(has_table_privilege(c.oid, 'INSERT, UPDATE, DELETE')) IS TRUE
	FROM (SELECT) AS one
	LEFT JOIN pg_namespace n ON nspname = $1::name
	LEFT JOIN pg_class c ON relnamespace = n.oid AND relkind IN ('r', 'p', 'v', 'm', 'f')
	GROUP BY n.oid`

// ensureSchema checks the schema, and migrates it if that is needed and allowed. It looks before it
// acts, so that the server logs no errors.
func (db *DB) ensureSchema(ctx context.Context, conn *pgdial.Conn, create bool) error {
	rows, _ := conn.Query(ctx, stateQuery, db.schema, db.readOnly) // the rows have the error
	state, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[schemaState])
	if err != nil {
		return err
	}
	denied := func(action, remedy string) error {
		return fmt.Errorf("the role %[1]s may not "+action+" the log: as an administrator, run "+db.SQL(remedy), state.Role)
	}
	if state.IsLog {
		if !state.MayUse && db.readOnly {
			return denied("read", "GRANT USAGE ON SCHEMA {schema} TO %[1]s; GRANT SELECT ON ALL TABLES IN SCHEMA {schema} TO %[1]s;")
		}
		if !state.MayUse {
			err := denied("use", "GRANT USAGE ON SCHEMA {schema} TO %[1]s; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO %[1]s;")
			if state.MayWrite { // it was meant to write, so reading only would hide the mistake
				return err
			}
			return NoWriterError{err}
		}
		if !state.MayCall {
			return denied("use", "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA {schema} TO %[1]s;")
		}
		if complete, err := db.checkVersion(ctx, conn.Conn); complete || err != nil {
			return err
		}
	}
	switch {
	case !create:
		return &NoLogError{Address: db.address, Schema: db.schema}
	case !state.IsLog && state.AnyTable != "":
		return fmt.Errorf("the schema %s has the table %q, but the log needs a schema of its own: name another one with log-schema", db.schema, state.AnyTable)
	case !state.MayCreate && state.Exists:
		return denied("create", "GRANT USAGE, CREATE ON SCHEMA {schema} TO %[1]s;")
	case !state.MayCreate:
		return denied("create", "CREATE SCHEMA {schema} AUTHORIZATION %[1]s;")
	}

	conn.Release() // the migrations may need it
	return db.migrate(ctx)
}

// checkVersion reports whether a log's schema has all migrations that this program knows. It may have
// later ones, if they allow that.
func (db *DB) checkVersion(ctx context.Context, conn *pgx.Conn) (complete bool, _ error) {
	query := db.SQL("SELECT created_as, version_min, (SELECT max(version_id) FROM {schema}." + versionTable + ") FROM {schema}.describe_schema()")
	var createdAs string
	var needed int64
	var version *int64
	switch err := conn.QueryRow(ctx, query).Scan(&createdAs, &needed, &version); {
	case err != nil:
		return false, err
	case version == nil:
		return false, fmt.Errorf("the schema %s has a log's tables without their rows: let its restore finish, or drop it if the dump had no data", db.schema)
	case createdAs != db.SQL("{schema}"):
		return false, fmt.Errorf("the log's schema was renamed, but its functions use the old name: run ALTER SCHEMA %q RENAME TO %s; and set log-schema to that name", db.schema, createdAs)
	case needed > knownVersion():
		return false, fmt.Errorf("the schema %s needs version %d, newer than the %d that this program knows: upgrade the program", db.schema, needed, knownVersion())
	}
	return *version >= knownVersion(), nil
}
