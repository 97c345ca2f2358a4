package servicedb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// ErrNoTables means that a database has none of Waltz's tables, so nothing can be granted on them.
var ErrNoTables = errors.New("the database has no tables of Waltz")

// GrantOptions say who gets the privileges, and for what.
type GrantOptions struct {
	User       string // on MariaDB and MySQL, it may end with @ and a host
	Version    int    // a version that may not exist yet, or 0
	FixedNames bool   // the user also switches the fixed names for SQL readers
}

// Grants are the statements that let a user run appliers, services and sinks without creating tables.
type Grants struct {
	Statements []string
	Notes      []string // what they don't cover
}

// The sets of privileges.
const (
	read   = "SELECT"
	change = "SELECT, INSERT, UPDATE"
	write  = "SELECT, INSERT, UPDATE, DELETE"
)

// stepTable matches the tables of materialized views.
var stepTable = regexp.MustCompile(`^waltz_[0-9a-f]{10}(_|$)`)

// privilegesOn returns what a user needs on a table of Waltz, or "". known is false for other tables.
func privilegesOn(table string, o GrantOptions) (privileges string, known bool) {
	switch table {
	case viewstate.MarksTable, viewstate.KeysTable, viewstate.LettersTable, viewstate.FailuresTable, viewstate.EntriesTable, viewstate.CopiesTable, heartbeat.Table,
		viewstate.ViewKindsTable, "waltz_personal_keys":
		return write, true
	case migrations.VersionTable, migrations.FormerVersionTable, viewstate.StatementsTable, viewstate.KindsTable:
		return read, true
	case viewstate.MetadataTable, viewstate.SinksTable, migrations.ProgramsTable:
		return change, true
	case viewstate.NamesTable:
		if o.FixedNames {
			return write, true
		}
		return read, true
	case migrations.LockTable:
		if o.FixedNames {
			return change, true
		}
		return "", true
	}
	switch {
	case strings.HasPrefix(table, viewstate.SpellingsPrefix):
		return change, true
	case stepTable.MatchString(table):
		return write, true
	}
	return "", false
}

// GrantsFor returns the grants on all tables that Waltz knows in a database and in the places of its
// later versions. It changes nothing.
func GrantsFor(ctx context.Context, address string, o GrantOptions) (*Grants, error) {
	survey, err := Find(ctx, address)
	if err != nil {
		return nil, err
	}
	g := &Grants{}
	for _, s := range survey.Skipped {
		g.Notes = append(g.Notes, "Skipped "+s.String())
	}
	later := map[int]viewdb.Place{}
	for _, v := range survey.Versions {
		if v.Place.Version > 0 {
			later[v.Version] = v.Place
		}
	}
	err = viewdb.With(address, func(db viewdb.DB) error {
		if db.Dialect == sqldialect.SQLite {
			g.Notes = append(g.Notes, "SQLite has no users: the process needs to write the file and its folder.")
			return nil
		}
		if err := g.add(ctx, db, o); err != nil {
			return err
		}
		if err := g.addLog(ctx, db, address, o); err != nil {
			return err
		}
		if _, exists := later[o.Version]; o.Version > 1 && !exists {
			return g.addFuture(ctx, db, o)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	o.FixedNames = false // they are in the first database
	for _, version := range slices.Sorted(maps.Keys(later)) {
		err := viewdb.With(later[version].Address, func(db viewdb.DB) error {
			if db.Dialect == sqldialect.SQLite {
				return nil
			}
			return g.add(ctx, db, o)
		})
		if err != nil {
			return nil, err
		}
	}
	if len(g.Statements) == 0 && len(g.Notes) == 0 {
		return nil, ErrNoTables
	}
	return g, nil
}

func (g *Grants) addf(format string, args ...any) {
	g.Statements = append(g.Statements, fmt.Sprintf(format, args...))
}

// add adds the grants for one schema or database.
func (g *Grants) add(ctx context.Context, db viewdb.DB, o GrantOptions) error {
	schema, err := db.Catalog().Schema(ctx)
	if err != nil {
		return err
	}
	if db.Dialect == sqldialect.MySQL {
		privileges := write
		if o.FixedNames { // RENAME needs all of them
			privileges += ", CREATE, ALTER, DROP, CREATE VIEW"
			g.Notes = append(g.Notes, "MySQL lets no other user replace a view that an administrator has created. "+
				"If the fixed names are such views, drop them: the service creates them again when it starts.")
		}
		g.addf("GRANT %s ON %s.* TO %s", privileges, db.Dialect.Quote(schema), account(o.User))
		return nil
	}
	tables, err := grantedTables(ctx, db, o)
	if err != nil || len(tables) == 0 && !o.FixedNames {
		return err
	}
	q := quoter{catalog: db.Catalog()}
	user := q.name(ctx, o.User)
	schema = q.name(ctx, schema)
	if o.FixedNames {
		g.addf("GRANT USAGE, CREATE ON SCHEMA %s TO %s", schema, user)
	} else {
		g.addf("GRANT USAGE ON SCHEMA %s TO %s", schema, user)
	}
	sequences := map[string]bool{}
	for _, privileges := range []string{write, change, read} {
		var names []string
		for _, table := range tables[privileges] {
			names = append(names, schema+"."+q.name(ctx, table))
			if privileges != write {
				continue
			}
			found, err := db.Catalog().Sequences(ctx, table)
			if err != nil {
				return err
			}
			for _, s := range found {
				sequences[s] = true
			}
		}
		if names != nil {
			g.addf("GRANT %s ON %s TO %s", privileges, strings.Join(names, ", "), user)
		}
	}
	if len(sequences) > 0 {
		g.addf("GRANT USAGE ON SEQUENCE %s TO %s", strings.Join(slices.Sorted(maps.Keys(sequences)), ", "), user)
	}
	if o.FixedNames { // only the owner of a view can replace it
		names, err := namesIn(ctx, db)
		if err != nil {
			return err
		}
		owned, err := db.Catalog().ViewsOwnedBy(ctx, o.User)
		if err != nil {
			return err
		}
		names = slices.DeleteFunc(names, func(n viewstate.Name) bool { return slices.Contains(owned, n.Name) })
		if len(names) > 0 {
			g.Notes = append(g.Notes, "Only a superuser or a member of the role "+user+" can give it the views. "+
				"Otherwise drop them: the service creates them again when it starts.")
		}
		for _, n := range names {
			g.addf("ALTER VIEW IF EXISTS %s.%s OWNER TO %s", schema, q.name(ctx, n.Name), user)
		}
	}
	if !slices.Contains(tables[read], migrations.VersionTable) {
		g.Notes = append(g.Notes, "The schema "+schema+" lacks tables of Waltz. First run waltz migrate up.")
	}
	return q.err
}

// addLog adds the grants for the log at the same address. The database's other logs may belong to others.
func (g *Grants) addLog(ctx context.Context, db viewdb.DB, address string, o GrantOptions) error {
	if db.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	logs, err := sqltable.Strings(ctx, sqltable.Standard(db.Pool), 1, pgaddress.LogSchemasQuery)
	q := quoter{catalog: db.Catalog(), err: err}
	for _, row := range logs {
		if row[0] != pgaddress.LogSchema(address) {
			g.Notes = append(g.Notes, fmt.Sprintf("The schema %s has another log. For its grants, add log-schema=%[1]s to the address.", row[0]))
			continue
		}
		schema := q.name(ctx, row[0])
		user := q.name(ctx, o.User)
		g.addf("GRANT USAGE ON SCHEMA %s TO %s", schema, user)
		g.addf("GRANT %s ON ALL TABLES IN SCHEMA %s TO %s", write, schema, user)
	}
	return q.err
}

// grantedTables returns the tables of a schema, by the privileges that a user needs on them.
func grantedTables(ctx context.Context, db viewdb.DB, o GrantOptions) (map[string][]string, error) {
	existing, err1 := db.Catalog().Relations(ctx)
	services, err2 := db.State().Services(ctx)
	var owned []sqlcatalog.Relation
	for _, s := range services {
		owned = append(owned, s.Relations...)
	}
	tables := map[string][]string{}
	for _, r := range existing {
		privileges, known := privilegesOn(r.Name, o)
		if !known && (slices.Contains(owned, r) || viewstate.IsSinkTable(r.Name)) {
			privileges = write
		}
		if privileges != "" {
			tables[privileges] = append(tables[privileges], r.Name)
		}
	}
	return tables, errors.Join(err1, err2)
}

// addFuture adds the grants for a version that has not started yet.
func (g *Grants) addFuture(ctx context.Context, db viewdb.DB, o GrantOptions) error {
	first, err := db.Catalog().Schema(ctx)
	if err != nil {
		return err
	}
	name := viewstate.WithSuffix(db.Dialect, first, viewstate.VersionSuffix(o.Version))
	g.Notes = append(g.Notes, fmt.Sprintf("Version %d has no tables yet. Run these statements as the user who then creates them with service.Migrate.", o.Version))
	if db.Dialect == sqldialect.MySQL {
		g.addf("GRANT %s ON %s.* TO %s", write, db.Dialect.Quote(name), account(o.User))
		return nil
	}
	q := quoter{catalog: db.Catalog()}
	user := q.name(ctx, o.User)
	schema := q.name(ctx, name)
	g.addf("CREATE SCHEMA IF NOT EXISTS %s", schema)
	g.addf("GRANT USAGE ON SCHEMA %s TO %s", schema, user)
	g.addf("ALTER DEFAULT PRIVILEGES IN SCHEMA %s GRANT %s ON TABLES TO %s", schema, write, user)
	g.addf("ALTER DEFAULT PRIVILEGES IN SCHEMA %s GRANT USAGE ON SEQUENCES TO %s", schema, user)
	return q.err
}

// quoter writes names for people, and keeps the first error.
type quoter struct {
	catalog sqlcatalog.Catalog
	err     error
}

func (q *quoter) name(ctx context.Context, name string) string {
	if q.err == nil {
		name, q.err = q.catalog.Identifier(ctx, name)
	}
	return name
}

// account returns a user of MariaDB or MySQL as SQL.
func account(user string) string {
	d := sqldialect.MySQL
	if at := strings.LastIndex(user, "@"); at >= 0 {
		return d.Quote(user[:at]) + "@" + d.Quote(user[at+1:])
	}
	return d.Quote(user)
}
