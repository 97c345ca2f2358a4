package logdb

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

// versionTable is goose's table. It also marks a schema as that of a log.
const versionTable = pgaddress.LogVersionTable

// SchemasQuery lists the names of a database's schemas that hold logs.
const SchemasQuery = pgaddress.LogSchemasQuery

// schemaState is what the catalog says about the log's schema and the role's rights.
type schemaState struct {
	Role      string // quoted
	Exists    bool
	IsLog     bool
	AnyTable  string
	MayCreate bool
	MayRead   bool
	MayWrite  bool
	MayCall   bool
	CreatedAs string // the name of the schema in the bodies of its functions
}

const stateQuery = `SELECT quote_ident(current_user), n.oid IS NOT NULL,
		bool_or(relname = '` + versionTable + `') IS TRUE, coalesce(min(relname::text), ''),
		coalesce(has_schema_privilege(n.oid, 'CREATE') AND has_schema_privilege(n.oid, 'USAGE'), has_database_privilege(current_database(), 'CREATE')),
		bool_and(has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')) IS TRUE,
		bool_and(has_table_privilege(c.oid, 'INSERT') AND has_table_privilege(c.oid, 'UPDATE') AND has_table_privilege(c.oid, 'DELETE')) IS TRUE,
		NOT EXISTS (SELECT FROM pg_proc p WHERE pronamespace = n.oid AND NOT has_function_privilege(p.oid, 'EXECUTE')),
		coalesce((SELECT min(split_part(prosrc, '"', 2)) FROM pg_proc WHERE pronamespace = n.oid AND proname = 'metadata_read'), $1::name::text)
	FROM (SELECT) AS one
	LEFT JOIN pg_namespace n ON nspname = $1::name
	LEFT JOIN pg_class c ON relnamespace = n.oid AND relkind IN ('r', 'p', 'v', 'm', 'f')
	GROUP BY n.oid`

// ensureSchema checks the schema, and migrates it if that is needed and allowed. It looks before it
// acts, so that the server logs no errors.
func (db *DB) ensureSchema(ctx context.Context, conn *pgx.Conn, config *pgxpool.Config, create bool) error {
	rows, _ := conn.Query(ctx, stateQuery, db.schema) // the rows have the error
	state, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[schemaState])
	if err != nil {
		return err
	}
	denied := func(action, remedy string) error {
		return fmt.Errorf("the role %[1]s may not "+action+" the log: as an administrator, run "+db.SQL(remedy), state.Role)
	}
	var version int64
	if state.IsLog {
		if !state.MayRead || create && !state.MayWrite {
			return denied("use", "GRANT USAGE ON SCHEMA {schema} TO %[1]s; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO %[1]s;")
		}
		if !state.MayCall {
			return denied("use", "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA {schema} TO %[1]s;")
		}
		if state.CreatedAs != db.schema {
			return fmt.Errorf("the log's schema was renamed, but its functions use the old name: run ALTER SCHEMA %q RENAME TO %q; and set log-schema to that name", db.schema, state.CreatedAs)
		}
		if err := conn.QueryRow(ctx, db.SQL("SELECT max(version_id) FROM {schema}."+versionTable)).Scan(&version); err != nil {
			return err
		}
	}
	switch known := knownVersion(); {
	case version == known:
		return nil
	case version > known:
		return fmt.Errorf("the schema %s is at version %d, newer than the %d that this program knows: upgrade the program", db.schema, version, known)
	case !create:
		return &NoLogError{Address: db.address, Schema: db.schema}
	case !state.IsLog && state.AnyTable != "":
		return fmt.Errorf("the schema %s has the table %q, but the log needs a schema of its own: name another one with log-schema", db.schema, state.AnyTable)
	case !state.MayCreate && state.Exists:
		return denied("create", "GRANT USAGE, CREATE ON SCHEMA {schema} TO %[1]s;")
	case !state.MayCreate:
		return denied("create", "CREATE SCHEMA {schema} AUTHORIZATION %[1]s;")
	}
	return db.migrate(ctx, config)
}
