package tables

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/migrations"
)

// Registry is the table waltz_sinks. It has a row for each version of each sink: the
// fingerprint of its rules, its tables, and whether readers see it.
type Registry struct {
	DB       *sql.DB
	Dialect  Dialect
	migrator *migrations.Migrator
}

// OpenRegistry returns the registry of a database. It does not connect.
func OpenRegistry(db *sql.DB, d Dialect) (*Registry, error) {
	m, err := migrations.New(db, []migrations.Dialect{migrations.SQLite, migrations.Postgres, migrations.MySQL}[d], migrations.Options{})
	return &Registry{DB: db, Dialect: d, migrator: m}, err
}

// Version is a version of a sink in a database.
type Version struct {
	Sink        string
	Version     int
	Fingerprint string
	Tables      []string
	Shown       bool      // readers see this version
	ShownAt     time.Time // when it was last shown; zero if never
	Paused      bool      // nobody applies it
	Created     time.Time
	Start       []int64  // high-water marks from which it began, by partition
	show        []string // the statements that show it
}

// MeaningError means that the rules of a sink have changed, but not its version.
type MeaningError struct {
	Sink    string
	Version int
}

func (e *MeaningError) Error() string {
	return fmt.Sprintf("SINK050 the rules of sink %s have changed, but its version is still %d, whose tables come from the old rules: write version: %d in the file, run it beside the old version, and promote it when it is ready", e.Sink, e.Version, e.Version+1)
}

// Install creates the tables of a sink, unless they exist. Then start returns the high-water marks
// from which the sink begins. Readers see the first version of a sink at once. If the database has the
// same version with other rules, Install changes nothing and returns a [*MeaningError].
func (r *Registry) Install(ctx context.Context, l Layout, start func(context.Context) ([]int64, error)) error {
	if _, err := r.migrator.Up(ctx); err != nil {
		return err
	}
	if done, err := r.installed(ctx, l); err != nil {
		return err
	} else if done {
		if err := r.crashSafe(ctx, l); err != nil {
			return err
		}
		return r.renew(ctx, l)
	}
	return r.migrator.While(ctx, func(ctx context.Context) error {
		if exists, err := r.exists(ctx); err != nil {
			return err
		} else if !exists {
			if l.External {
				return r.check(ctx, l)
			}
			if _, err := r.DB.ExecContext(ctx, createRegistry[r.Dialect]); err != nil {
				return fmt.Errorf("create waltz_sinks: %w", err)
			}
		}
		if done, err := r.installed(ctx, l); done || err != nil {
			return err
		}
		marks, err := start(ctx)
		if err != nil {
			return err
		}
		return r.install(ctx, l, marks)
	})
}

var createRegistry = [3]string{
	`CREATE TABLE IF NOT EXISTS waltz_sinks (name TEXT NOT NULL, version INTEGER NOT NULL, fingerprint TEXT NOT NULL, tables TEXT NOT NULL, show_sql TEXT NOT NULL, start_marks TEXT NOT NULL, shown INTEGER NOT NULL, shown_at INTEGER NOT NULL, paused INTEGER NOT NULL, created_at INTEGER NOT NULL, PRIMARY KEY (name, version)) STRICT`,
	`CREATE TABLE IF NOT EXISTS waltz_sinks (name text NOT NULL, version integer NOT NULL, fingerprint text NOT NULL, tables text NOT NULL, show_sql text NOT NULL, start_marks text NOT NULL, shown integer NOT NULL, shown_at bigint NOT NULL, paused integer NOT NULL, created_at bigint NOT NULL, PRIMARY KEY (name, version))`,
	`CREATE TABLE IF NOT EXISTS waltz_sinks (name varchar(64) NOT NULL, version int NOT NULL, fingerprint varchar(64) NOT NULL, tables text NOT NULL, show_sql longtext NOT NULL, start_marks text NOT NULL, shown int NOT NULL, shown_at bigint NOT NULL, paused int NOT NULL, created_at bigint NOT NULL, PRIMARY KEY (name, version)) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin`,
}

// renew notes how a version is shown now, if that has changed. Its SQL views are not a part of its
// meaning.
func (r *Registry) renew(ctx context.Context, l Layout) error {
	v, err := r.Find(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil || l.External || slices.Equal(v.show, l.Show()) {
		return err
	}
	return r.migrator.While(ctx, func(ctx context.Context) error {
		show, err := json.Marshal(l.Show())
		if err != nil {
			return err
		}
		statements := []string{fmt.Sprintf("UPDATE waltz_sinks SET show_sql = %s WHERE name = '%s' AND version = %d", r.Dialect.quoteText(string(show)), v.Sink, v.Version)}
		if v.Shown {
			statements = append(l.Show(), statements...)
		}
		return r.execute(ctx, statements)
	})
}

// installed reports whether the database has this version with the same rules.
func (r *Registry) installed(ctx context.Context, l Layout) (bool, error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return false, err
	}
	for _, v := range all {
		switch {
		case v.Sink == l.Sink.Name && v.Version == l.Sink.Version && v.Fingerprint != l.Sink.Fingerprint():
			return false, &MeaningError{v.Sink, v.Version}
		case v.Sink == l.Sink.Name && v.Version == l.Sink.Version:
			return true, nil
		}
		for _, name := range viewsOf(v.show) {
			if v.Sink != l.Sink.Name && slices.Contains(viewsOf(l.Show()), name) {
				return false, fmt.Errorf("SINK030 the name %s belongs to sink %s: choose another one", name, v.Sink)
			}
		}
	}
	return false, nil
}

// free returns an error if the database has a table or a view with one of the names that readers
// will use.
func (r *Registry) free(ctx context.Context, l Layout) error {
	for _, name := range viewsOf(l.Show()) {
		if exists, err := r.has(ctx, name); err != nil {
			return err
		} else if exists {
			return fmt.Errorf("SINK030 the database already has a table or view %s that no sink has made: choose another name", name)
		}
	}
	return nil
}

// Versions returns all versions of all sinks. If there never was a sink, it returns none.
func (r *Registry) Versions(ctx context.Context) ([]Version, error) {
	exists, err := r.exists(ctx)
	if err != nil || !exists {
		return nil, err
	}
	rows, err := r.DB.QueryContext(ctx, "SELECT name, version, fingerprint, tables, show_sql, start_marks, shown, shown_at, paused, created_at FROM waltz_sinks ORDER BY name, version")
	if err != nil {
		return nil, fmt.Errorf("read waltz_sinks: %w", err)
	}
	defer rows.Close()
	var all []Version
	for rows.Next() {
		var v Version
		var tables, show, start string
		var shown, shownAt, paused, created int64
		if err := rows.Scan(&v.Sink, &v.Version, &v.Fingerprint, &tables, &show, &start, &shown, &shownAt, &paused, &created); err != nil {
			return nil, fmt.Errorf("read waltz_sinks: %w", err)
		}
		if err := errors.Join(json.Unmarshal([]byte(show), &v.show), json.Unmarshal([]byte(start), &v.Start)); err != nil {
			return nil, fmt.Errorf("read waltz_sinks: sink %s version %d: %w", v.Sink, v.Version, err)
		}
		v.Tables, v.Shown, v.Paused, v.Created = strings.Fields(tables), shown != 0, paused != 0, time.UnixMilli(created).UTC()
		if shownAt > 0 {
			v.ShownAt = time.UnixMilli(shownAt).UTC()
		}
		all = append(all, v)
	}
	return all, rows.Err()
}

func (r *Registry) exists(ctx context.Context) (bool, error) { return r.has(ctx, "waltz_sinks") }

// has reports whether there is a table or view with a name.
func (r *Registry) has(ctx context.Context, name string) (bool, error) {
	query := [3]string{
		"SELECT count(*) FROM sqlite_schema WHERE name = '%s'",
		"SELECT count(to_regclass('%s'))",
		"SELECT count(*) FROM information_schema.tables WHERE table_schema = database() AND table_name = '%s'",
	}[r.Dialect]
	var n int
	if err := r.DB.QueryRowContext(ctx, fmt.Sprintf(query, name)).Scan(&n); err != nil {
		return false, fmt.Errorf("look for table %s: %w", name, err)
	}
	return n > 0, nil
}

// install creates the tables. Nobody else changes sinks at the same time. If the process dies
// halfway on MySQL, where each statement commits by itself, the next one begins with Drop.
func (r *Registry) install(ctx context.Context, l Layout, start []int64) error {
	all, err := r.Versions(ctx)
	if err != nil {
		return err
	}
	first := !slices.ContainsFunc(all, func(v Version) bool { return v.Sink == l.Sink.Name })
	show, err1 := json.Marshal(l.Show())
	marks, err2 := json.Marshal(start)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	names := make([]string, len(l.Sink.Views))
	for i, v := range l.Sink.Views {
		names[i] = v.Table
	}
	var statements []string
	if l.External {
		err = r.check(ctx, l)
	} else {
		statements = append(l.Drop(), l.Create()...)
	}
	if err != nil {
		return err
	}
	if first && !l.External {
		if err := r.free(ctx, l); err != nil {
			return err
		}
		statements = append(statements, l.Show()...)
	}
	insert := fmt.Sprintf(
		"INSERT INTO waltz_sinks (name, version, fingerprint, tables, show_sql, start_marks, shown, shown_at, paused, created_at) VALUES ('%s', %d, '%s', '%s', %s, '%s', 0, 0, 0, %d)",
		l.Sink.Name, l.Sink.Version, l.Sink.Fingerprint(), strings.Join(names, " "), r.Dialect.quoteText(string(show)), marks, time.Now().UnixMilli(),
	)
	if statements = append(statements, insert); first && (!l.External || l.Sink.Version == 1) {
		statements = append(statements, markShown(all, l.Sink.Name, l.Sink.Version))
	}
	return r.execute(ctx, statements)
}

// Migration returns the tables of a sink as a migration for goose. Each file can be run in a
// database that has other sinks.
func (l Layout) Migration() string {
	var b strings.Builder
	write := func(title string, statements []string) {
		fmt.Fprintf(&b, "-- +goose %s\n", title)
		for _, s := range statements {
			b.WriteString(s + ";\n")
		}
	}
	up, down := slices.Concat([]string{createRegistry[l.Dialect]}, l.Create()), l.Drop()
	if l.Sink.Version == 1 { // waltz sink promote shows the later ones
		up = append(up, l.Show()...)
		down = append(slices.DeleteFunc(l.Show(), func(s string) bool { return !strings.HasPrefix(s, "DROP VIEW") }), down...)
	}
	write("Up", up)
	b.WriteByte('\n')
	write("Down", append(down, forget(l.Sink.Name, l.Sink.Version)...)) // without its marks, the version begins again
	return b.String()
}

// markShown returns the statement that notes which version readers see. Its time is later than that of all
// other versions, even if a clock is wrong, because [Registry.Before] depends on the order.
func markShown(all []Version, sink string, version int) string {
	at := time.Now().UnixMilli()
	for _, v := range all {
		at = max(at, v.ShownAt.UnixMilli()+1)
	}
	return fmt.Sprintf("UPDATE waltz_sinks SET shown_at = CASE WHEN version = %d THEN %d ELSE shown_at END, shown = CASE WHEN version = %[1]d THEN 1 ELSE 0 END WHERE name = '%[3]s'", version, at, sink)
}

// execute executes statements, in one transaction where the database can do that.
func (r *Registry) execute(ctx context.Context, statements []string) error {
	tx, err := r.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	for _, s := range statements {
		if _, err := tx.ExecContext(ctx, s); err != nil {
			return errors.Join(fmt.Errorf("%w, in the statement:\n%s", err, s), tx.Rollback())
		}
	}
	return tx.Commit()
}

// Find returns a version of a sink.
func (r *Registry) Find(ctx context.Context, sink string, version int) (Version, error) {
	return r.find(ctx, sink, version, ": waltz sink rebuild makes it")
}

// find is Find. If the version is missing, the error ends with remedy.
func (r *Registry) find(ctx context.Context, sink string, version int, remedy string) (Version, error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return Version{}, err
	}
	var others []string
	for _, v := range all {
		switch {
		case v.Sink == sink && v.Version == version:
			return v, nil
		case v.Sink == sink:
			others = append(others, strconv.Itoa(v.Version))
		}
	}
	if len(others) > 0 {
		return Version{}, fmt.Errorf("the database has no version %d of sink %s, only %s%s", version, sink, strings.Join(others, ", "), remedy)
	}
	return Version{}, fmt.Errorf("the database has no sink %s%s", sink, remedy)
}

// Show makes readers see a version. They see either the old tables or the new ones, never a
// mixture. Only the SQL views that the sink's file defines follow a moment later on MySQL.
func (r *Registry) Show(ctx context.Context, sink string, version int) error {
	return r.migrator.While(ctx, func(ctx context.Context) error {
		all, err := r.Versions(ctx)
		if err != nil {
			return err
		}
		next, err := r.Find(ctx, sink, version)
		if err != nil {
			return err
		}
		statements := next.show
		switch r.Dialect {
		case MySQL:
			statements, err = r.swap(ctx, &next)
		case PostgreSQL:
			statements, err = r.withGrants(ctx, next.show)
		}
		if err != nil {
			return err
		}
		for _, v := range all {
			for _, name := range viewsOf(v.show) {
				if v.Sink == sink && v.Shown && !slices.Contains(viewsOf(next.show), name) {
					statements = append([]string{"DROP VIEW IF EXISTS " + r.Dialect.Quote(name)}, statements...)
				}
			}
		}
		return r.execute(ctx, append(slices.Clone(statements), markShown(all, sink, version)))
	})
}

// withGrants adds statements that give back the rights on views, which PostgreSQL forgets when they
// are dropped.
func (r *Registry) withGrants(ctx context.Context, show []string) ([]string, error) {
	statements := slices.Clone(show)
	rows, err := r.DB.QueryContext(ctx, `SELECT table_name, privilege_type, grantee FROM information_schema.table_privileges
		WHERE table_schema = current_schema() AND grantee <> grantor`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var view, right, who string
		if err := rows.Scan(&view, &right, &who); err != nil {
			return nil, err
		}
		if who != "PUBLIC" {
			who = `"` + strings.ReplaceAll(who, `"`, `""`) + `"`
		}
		if slices.Contains(viewsOf(show), view) {
			statements = append(statements, fmt.Sprintf("GRANT %s ON %s TO %s", right, r.Dialect.Quote(view), who))
		}
	}
	return statements, rows.Err()
}

// viewsOf returns the names of the SQL views that statements create.
func viewsOf(show []string) []string {
	var names []string
	for _, s := range show {
		if rest, is := strings.CutPrefix(s, "CREATE VIEW "); is {
			names = append(names, strings.Trim(strings.Fields(rest)[0], "`\""))
		}
	}
	return names
}

// swap returns statements that show a version in one step on MySQL. Each DDL statement commits
// by itself there, but RENAME TABLE can rename many views at once. So the new views are first
// created under other names.
func (r *Registry) swap(ctx context.Context, v *Version) ([]string, error) {
	var before, renames, after []string
	for _, s := range v.show {
		names := viewsOf([]string{s})
		switch {
		case names == nil:
			continue // the old views are dropped at the end
		case !slices.Contains(v.Tables, names[0]): // it may read columns that only the new tables have
			after = append(after, strings.Replace(s, "CREATE VIEW", "CREATE OR REPLACE VIEW", 1))
			continue
		}
		name := names[0]
		var old int
		err := r.DB.QueryRowContext(ctx, "SELECT count(*) FROM information_schema.views WHERE table_schema = database() AND table_name = '"+name+"'").Scan(&old)
		if err != nil {
			return nil, err
		}
		before = append(before, "DROP VIEW IF EXISTS `"+name+"__old`", strings.Replace(s, "CREATE VIEW `"+name+"`", "CREATE OR REPLACE VIEW `"+name+"__new`", 1))
		if old > 0 {
			renames = append(renames, fmt.Sprintf("`%s` TO `%[1]s__old`", name))
			after = append(after, "DROP VIEW IF EXISTS `"+name+"__old`")
		}
		renames = append(renames, fmt.Sprintf("`%s__new` TO `%[1]s`", name))
	}
	return slices.Concat(before, []string{"RENAME TABLE " + strings.Join(renames, ", ")}, after), nil
}

// Before returns the version that readers saw before the current one.
func (r *Registry) Before(ctx context.Context, sink string) (int, error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return 0, err
	}
	var best Version
	for _, v := range all {
		if v.Sink == sink && !v.Shown && v.ShownAt.After(best.ShownAt) {
			best = v
		}
	}
	if best.Version == 0 {
		return 0, fmt.Errorf("readers have seen no other version of sink %s, or it was dropped", sink)
	}
	return best.Version, nil
}

// Pause stops all instances that apply a version, or lets them go on.
func (r *Registry) Pause(ctx context.Context, sink string, version int, paused bool) error {
	if _, err := r.Find(ctx, sink, version); err != nil {
		return err
	}
	return r.execute(ctx, []string{fmt.Sprintf("UPDATE waltz_sinks SET paused = %d WHERE name = '%s' AND version = %d", asInt(paused), sink, version)})
}

func asInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Drop removes the tables of a version that readers don't see, with its marks and dead letters.
func (r *Registry) Drop(ctx context.Context, sink string, version int) error {
	return r.migrator.While(ctx, func(ctx context.Context) error {
		v, err := r.find(ctx, sink, version, "")
		if err != nil {
			return err
		}
		if v.Shown {
			return fmt.Errorf("readers see version %d of sink %s: promote another version first, or remove the whole sink with --all", version, sink)
		}
		return r.execute(ctx, append(r.dropTables(v), forget(sink, version)...))
	})
}

// DropAll removes all versions of a sink, and the SQL views through which they are read.
func (r *Registry) DropAll(ctx context.Context, sink string) error {
	return r.migrator.While(ctx, func(ctx context.Context) error {
		all, err := r.Versions(ctx)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(v Version) bool { return v.Sink != sink })
		var views, tables, rows []string
		for _, v := range all {
			if v.Shown {
				for _, name := range slices.Backward(viewsOf(v.show)) {
					views = append(views, "DROP VIEW IF EXISTS "+r.Dialect.Quote(name))
				}
			}
			tables = append(tables, r.dropTables(v)...)
			rows = append(rows, forget(sink, v.Version)...)
		}
		if len(all) == 0 {
			return fmt.Errorf("the database has no sink %s", sink)
		}
		return r.execute(ctx, slices.Concat(views, tables, rows))
	})
}

func (r *Registry) dropTables(v Version) []string {
	var statements []string
	for _, t := range slices.Backward(v.Tables) {
		statements = append(statements, "DROP TABLE IF EXISTS "+r.Dialect.Quote(fmt.Sprintf("%s__v%d", t, v.Version)))
	}
	return statements
}

// forget returns the statements that remove everything that is known of a version.
func forget(sink string, version int) []string {
	var statements []string
	for _, t := range []string{"waltz_dead_letters", "waltz_high_water_marks", "waltz_sinks"} {
		statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE name = '%s' AND version = %d", t, sink, version))
	}
	return statements
}
