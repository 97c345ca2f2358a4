package publishing

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const (
	patience = time.Minute
	often    = 20 * time.Millisecond
)

func TestManualsDumpLoadsAsAnotherUser(t *testing.T) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			testrun.NeedsProgram(t, "the database's clients")
			original := newOwnedSite(t, system)
			original.sell(1000)
			old := original.snapshot() // so the view v gets a check
			original.showTable(nil)
			require.NoError(t, old.Rollback())

			loaded := newOwnedSite(t, system)
			loaded.log = original.log
			output, err := original.copyTo(loaded, original.manualsCommands())
			require.NoError(t, err, output)

			loaded.checkTotals("1000")
			assert.Empty(t, loaded.read(loaded.address, "SELECT n FROM v"))
			loaded.sell(500)
			loaded.checkTotals("1500")
		})
	}
}

func TestManualsDumpKeepsTheEarlierOneWhenItFails(t *testing.T) {
	t.Parallel()
	testrun.NeedsProgram(t, "the database's clients")
	down := dbtest.FreeAddress(t)
	_, clients := (&site{T: t, address: "mysql://app:secret@" + down + "/app"}).clients("mysqldump", "mariadb-dump")
	programs := os.Getenv("WALTZ_TEST_MYSQL_BIN") + ":" + filepath.Dir(dbtest.Pgbench(t)) + ":" + os.Getenv("PATH")

	for heading, c := range map[string]struct{ old, dump, failure string }{
		"PostgreSQL": {"postgres://app@" + down + "/app", "app.dump", "connection"},
		"MySQL":      {"app", "app.sql", "connect|set-gtid-purged"}, // MariaDB's mysqldump lacks that option
		"MariaDB":    {"app", "app.sql", "connect"},
		"SQLite":     {"missing.db", "copy.db", "unable to open"},
	} {
		t.Run(heading, func(t *testing.T) {
			command, _, _ := strings.Cut(commandsBelow(t, heading), "\n")
			shell := exec.CommandContext(t.Context(), "bash", "-c", clients+command)
			shell.Dir = t.TempDir()
			shell.Env = append(os.Environ(), "OLD="+c.old, "NEW="+c.dump, "PATH="+programs)
			dump := filepath.Join(shell.Dir, c.dump)
			require.NoError(t, exec.CommandContext(t.Context(), "sqlite3", dump, "CREATE TABLE earlier (n)").Run()) // sqlite3 overwrites only databases
			earlier, err := os.ReadFile(dump)
			require.NoError(t, err)

			output, err := shell.CombinedOutput()

			assert.Error(t, err)
			assert.Regexp(t, c.failure, string(output))
			kept, err := os.ReadFile(dump)
			require.NoError(t, err)
			assert.True(t, slices.Equal(earlier, kept), "the earlier dump has changed")
		})
	}
}

func TestStartFinishesAFailedLoad(t *testing.T) {
	t.Parallel()
	testrun.NeedsProgram(t, "the database's clients")
	original := newOwnedSite(t, "mariadb")
	original.sell(1000)
	loaded := newOwnedSite(t, "mariadb")
	loaded.log = original.log
	withDefiners := regexp.MustCompile(`sed '.*'`).ReplaceAllString(original.manualsCommands(), "cat")
	output, _ := original.copyTo(loaded, withDefiners)
	require.Contains(t, output, "ERROR 1227")

	loaded.sell(500)

	loaded.checkTotals("1500")
	assert.Equal(t, []string{"0"}, loaded.read(loaded.address, "SELECT dead_letters FROM waltz_progress_books"))
}

func TestStartRestoresADroppedView(t *testing.T) {
	forEach(t, owners, dbtest.Systems(), func(s *site) {
		s.serving = true
		s.publish(s.address, first)
		s.exec("DROP VIEW pub_old")

		s.publish(s.address, first)

		require.Equal(s, 1, s.seen())
	})
}

func TestStartRenewsViewsWhoseDumpWouldNotLoad(t *testing.T) {
	t.Parallel()
	s := newSite(t, "mariadb", ofReports)
	s.sell(1000)
	const badViews = "SELECT table_name FROM information_schema.views WHERE table_schema = database() AND view_definition REGEXP ' AS `[^`]{65}' ORDER BY 1"
	for _, view := range []string{"labelled", "wealth"} { // as earlier releases have created them
		query := s.read(s.address, "SELECT view_definition FROM information_schema.views WHERE table_schema = database() AND table_name = '"+view+"'")[0]
		s.exec("ALTER VIEW " + view + " AS " + regexp.MustCompile(" AS `waltz_\\d+`").ReplaceAllString(query, ""))
	}
	if dbtest.IsMySQL() {
		require.Equal(t, []string{"labelled", "wealth"}, s.read(s.address, badViews))
	}
	// A new fill would notice this row.
	s.exec("INSERT INTO sales (id, cents) VALUES (7, 7)")

	s.sell(500)

	assert.Empty(t, s.read(s.address, badViews))
	s.checkTotals("1500")
}

func TestFixedNamesOfACopyLeaveTheOriginal(t *testing.T) {
	t.Parallel()
	s := newSite(t, "mariadb", ofNames)
	s.publish(s.address, second)
	clear(s.versions) // version 2 gets another database
	_, err := s.versionOf(second).Exec("UPDATE main SET n = 7")
	require.NoError(t, err)

	s.publish(s.address, second)

	require.Equal(t, []string{"7"}, s.read(s.address, "SELECT n FROM pub_main"))
}

// newOwnedSite returns a site whose user has privileges on its database only.
func newOwnedSite(t *testing.T, system string) *site {
	s := newSite(t, system, ofReports)
	switch s.dialect {
	case sqldialect.PostgreSQL:
		_, s.address = s.user("ALL ON SCHEMA public")
	case sqldialect.MySQL:
		_, s.address = s.user("ALL ON *")
	}
	return s
}

const books = `
sink: books
source: { kinds: { sold: { ID: int64, Cents: int64 } } }
target: %q
views: [{ table: entry, key: { id: d.ID }, set: { cents: d.Cents } }]
derived:
  - { view: total, materialized: true, sql: SELECT sum(cents) AS cents FROM entry }
  - view: labelled
    sql: |
      SELECT sum(cents) AS cents FROM (SELECT 'none' AS label, 0 AS cents UNION ALL
      SELECT lower('An expression that is too long to be the name of a column in MySQL'), cents FROM entry) AS u
`

// sell starts a service with a report and fixed names, and commits a sale. Then a sink catches up.
func (s *site) sell(cents int64) {
	type sale struct {
		ID    int64 `waltz:"key"`
		Cents int64
	}
	sales := service.NewTable[int64, sale]("sales")
	sold := service.Apply("sold", func(w *service.Writes, r sale) { sales.Put(w, r.ID, r) }, sales)
	wealth := service.NewReport[struct{ Cents int64 }]("wealth", reports.Select("SELECT sum(cents) AS cents FROM sales"))
	shop, err := service.Open(s.Context(), s.serviceOptions(s.address), sold, wealth.Event())
	require.NoError(s, err)
	defer shop.Close()
	defer parallel.Start(s.Context(), func(ctx context.Context) { _ = shop.Run(ctx) })()

	_, err = shop.Decide(s.Context(), fmt.Sprint(cents), func(d *service.Decision) error { return d.Put(sale{cents, cents}) })
	require.NoError(s, err)
	require.NoError(s, shop.CatchUp(s.Context()))
	require.Eventually(s, func() bool { return slices.Equal(s.views("current_"), []string{"current_sales", "current_wealth"}) }, patience, often)

	sink, err := sinks.Parse("books.yaml", fmt.Appendf(nil, books, s.address), sinks.Options{})
	require.NoError(s, err)
	client, err := waltz.Dial(s.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{s.log.Scheme()}})
	require.NoError(s, err)
	defer client.Close()
	_, err = sink.Build(s.Context(), client, sinks.BuildOptions{})
	require.NoError(s, err)
}

// checkTotals reads each kind of view that sell publishes.
func (s *site) checkTotals(want string) {
	s.Helper()
	for _, view := range []string{"wealth", "current_wealth", "entry", "total", "labelled"} {
		assert.Equal(s, []string{want}, s.read(s.address, "SELECT coalesce(sum(cents), 0) FROM "+view), view)
	}
}

// manualsCommands returns the commands with which the manual dumps and loads the site's kind of database.
func (s *site) manualsCommands() string {
	heading := [3]string{sqldialect.SQLite: "SQLite", sqldialect.PostgreSQL: "PostgreSQL", sqldialect.MySQL: "MariaDB"}[s.dialect]
	if s.dialect == sqldialect.MySQL && dbtest.IsMySQL() {
		heading = "MySQL"
	}
	return commandsBelow(s.T, heading)
}

// commandsBelow returns the commands of a section on dumps in the manual. The first line makes the dump.
func commandsBelow(t *testing.T, heading string) string {
	page, err := os.ReadFile("../../../docs/runbooks/database.md")
	require.NoError(t, err)
	_, section, found := strings.Cut(string(page), "\n### "+heading+"\n")
	require.True(t, found, heading)
	return regexp.MustCompile(`(?m)(^    .*\n)+`).FindString(section)
}

// copyTo runs commands that copy the database OLD to NEW, and returns their output.
func (s *site) copyTo(to *site, commands string) (string, error) {
	from, into := s.address, to.address
	programs := os.Getenv("PATH")
	switch s.dialect {
	case sqldialect.SQLite:
		from = strings.TrimPrefix(from, "sqlite://")
		into = strings.TrimPrefix(into, "sqlite://")
	case sqldialect.PostgreSQL:
		programs = filepath.Dir(dbtest.Pgbench(s)) + ":" + programs
	case sqldialect.MySQL:
		var dumping, loading string
		from, dumping = s.clients("mysqldump", "mariadb-dump")
		into, loading = to.clients("mysql", "mariadb")
		commands = dumping + loading + commands
		if folder := os.Getenv("WALTZ_TEST_MYSQL_BIN"); folder != "" {
			programs = folder + ":" + programs
		}
	}

	shell := exec.CommandContext(s.Context(), "bash", "-e", "-o", "pipefail", "-c", commands)
	shell.Dir = s.TempDir()
	shell.Env = append(os.Environ(), "OLD="+from, "NEW="+into, "PATH="+programs)
	output, err := shell.CombinedOutput()
	return string(output), err
}

// clients returns the name of the site's database, and shell functions that connect some clients of MySQL as its user.
func (s *site) clients(names ...string) (database, functions string) {
	u, err := url.Parse(s.address)
	require.NoError(s, err)
	password, _ := u.User.Password()
	for _, name := range names {
		functions += fmt.Sprintf("%s() { command %[1]s --no-defaults -h %s -P %s -u %s -p%s \"$@\"; }\n", name, u.Hostname(), u.Port(), u.User.Username(), password)
	}
	return path.Base(u.Path), functions
}
