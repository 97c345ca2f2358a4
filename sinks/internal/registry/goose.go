package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Migration returns the tables of a sink as a migration for goose. Each file can be run in a
// database that has other sinks.
func Migration(l tables.Layout) string {
	up, down := slices.Concat(l.Create(), l.CreateSteps()), l.Drop()
	for _, name := range fill.TableNames(l.Store(), l.ViewPlan()) {
		down = append(down, "DROP TABLE IF EXISTS "+l.Dialect.Quote(name))
	}
	if l.Sink.Version == 1 { // waltz sink promote shows the later ones
		up = append(up, l.Show()...)
		down = append(l.DropViews(), down...)
		// A promotion adds this view. It reads Waltz's tables, so their migrations could not go down.
		down = slices.Insert(down, 0, "DROP VIEW IF EXISTS "+l.Dialect.Quote(progressView(l.Sink.Name)))
	}

	// Without its marks, the version begins again. Their table does not exist until a sink has started.
	down = append(down, viewstate.ForgetIfMigrated(l.Dialect, viewstate.View{Name: l.Sink.Name, Version: l.Sink.Version})...)
	return section("Up", up) + "\n" + section("Down", down)
}

// StepsMigration returns a migration for materialized views that were added to a version or changed. It has no way
// down, because it leaves out what exists, which other views may share.
func StepsMigration(l tables.Layout) string { return section("Up", l.CreateSteps()) }

func section(title string, statements []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "-- +goose %s\n", title)
	for _, s := range statements {
		b.WriteString(s + ";\n")
	}
	return b.String()
}
