package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/migrations"
)

type migrateSQLFlags struct {
	from   int64
	to     int64
	format string
	dir    string
}

func newMigrateSQL() *command {
	var flags migrateSQLFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "sql",
		Short: "Print the migrations as SQL, for your own migration tool",
		Long: `Print the migrations as SQL, or write each of them to a file in the folder --dir. The
command does not connect to the database. It uses --db only to choose the kind of SQL.

The files are numbered from 1. So give them their own folder, apart from your own
migrations, and with goose also their own version table.`,
		Example: `  waltz migrate sql --db postgres://app@localhost/app --format plain
  waltz migrate sql --db sqlite:///var/tmp/view.db --from 1 --dir migrations`,
		Args: cobra.NoArgs,
	})
	dbFlags(cmd)
	f := cmd.Flags()
	f.Int64Var(&flags.from, "from", 1, "first version")
	f.Int64Var(&flags.to, "to", 0, "last version (default: the newest)")
	f.StringVar(&flags.format, "format", string(migrations.Goose), "goose (SQL with goose's annotations) or plain")
	f.StringVar(&flags.dir, "dir", "", "folder for one file per migration (default: print the SQL)")
	completeWith(cmd, "format", string(migrations.Goose), string(migrations.Plain))
	return cmd
}

type sqlResult struct {
	Files []sqlFile `json:"files"`
}

type sqlFile struct {
	Name string `json:"name"`
	SQL  string `json:"sql"`
}

func (flags *migrateSQLFlags) run(_ context.Context, cmd *invocation, _ []string) error {
	style := migrations.Format(flags.format)
	if style != migrations.Goose && style != migrations.Plain {
		return usagef("--format %q: want goose or plain", style)
	}
	return onMigrations(cmd, func(m *migrations.Migrator) error {
		files, err := m.SQL(flags.from, flags.to, style)
		if err != nil {
			return usagef("%s: %w", versionFlags(cmd, flags.from, flags.to), err)
		}
		if flags.dir != "" {
			return writeSQL(cmd, flags.dir, files)
		}
		return printSQL(cmd, files)
	})
}

// versionFlags returns the flags --from and --to, as they were given.
func versionFlags(cmd *invocation, from, to int64) string {
	text := fmt.Sprintf("--from %d", from)
	if cmd.given("to") {
		text += fmt.Sprintf(" --to %d", to)
	}
	return text
}

func printSQL(cmd *invocation, files []migrations.File) error {
	if cmd.wantsJSON() {
		return printObject(cmd, sqlResult{xslices.Map(files, func(f migrations.File) sqlFile { return sqlFile(f) })})
	}
	for _, file := range files {
		fmt.Fprintf(cmd.stdout, "-- %s\n%s\n", file.Name, file.SQL)
	}
	return nil
}

// writeSQL writes the files. It fails if one of them exists.
func writeSQL(cmd *invocation, dir string, files []migrations.File) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, file := range files {
		f := newFile{filepath.Join(dir, file.Name), []byte(file.SQL), 0o644}
		if err := f.create(); err != nil {
			return err
		}
	}
	return printObject(cmd, struct {
		Files int    `json:"files"`
		Dir   string `json:"dir"`
	}{len(files), dir})
}
