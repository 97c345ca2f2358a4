package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func (s site) deployPlan(events ...service.Event) *service.DeployPlan {
	s.t.Helper()
	s.Logger = slog.New(slog.DiscardHandler)
	p, err := service.Plan(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	return p
}

func (s site) execAll(statements ...string) {
	s.t.Helper()
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, statements...))
}

// headings returns the level, the part and the name of each finding.
func headings(p *service.DeployPlan) (all []string) {
	for _, f := range p.Findings {
		all = append(all, f.Level+" "+f.Part+" "+f.Name)
	}
	return all
}

// everything returns the files or schemas of a site, all rows of its first database, and the state of its log.
func (s site) everything() (all []string) {
	var tables []string
	switch s.system {
	case "sqlite":
		all, _ = filepath.Glob(filepath.Dir(strings.TrimPrefix(s.address, "sqlite://")) + "/*")
		for _, file := range all {
			data, err := os.ReadFile(file)
			require.NoError(s.t, err)
			all = append(all, string(data))
		}
	case "postgresql":
		all = s.sql("SELECT nspname FROM pg_namespace ORDER BY 1")
		tables = s.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1")
	default:
		all = s.sql("SELECT schema_name FROM information_schema.schemata WHERE locate(concat(database(), '_v'), schema_name) = 1")
		tables = s.sql("SHOW TABLES")
	}
	for _, table := range tables {
		all = append(all, fmt.Sprint(table, s.sql("SELECT * FROM "+table)))
	}
	kinds, err := s.log.Client().Kinds(s.t.Context())
	require.NoError(s.t, err)
	return append(all, fmt.Sprint(kinds, len(s.log.All(0))))
}

// asReader returns the site for a database user who may only read.
func (s site) asReader() site {
	u, err := url.Parse(s.address)
	require.NoError(s.t, err)
	user := "reader_" + strings.TrimPrefix(u.Path, "/")
	u.User = url.UserPassword(user, "p")
	switch s.system {
	case "sqlite":
	case "postgresql":
		s.execAll("CREATE ROLE "+user+" LOGIN PASSWORD 'p' IN ROLE pg_read_all_data", "ALTER ROLE "+user+" SET default_transaction_read_only = on")
		s.Database = postgres.At(u.String())
	default:
		s.execAll("CREATE USER "+user+" IDENTIFIED BY 'p'", "GRANT SELECT ON * TO "+user)
		s.Database = mysql.At(u.String())
	}
	return s
}

// withFormerVersions gives the database the version table of earlier releases of Waltz, up to a version.
func (s site) withFormerVersions(last int) {
	s.execAll(fmt.Sprint("CREATE TABLE waltz_schema_version AS SELECT * FROM waltz_migrations WHERE version_id <= ", last), "DROP TABLE waltz_migrations")
}

func TestAPlanWritesNothing(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		reader := s.asReader()
		next := []service.Event{settingNoted(true), nothing[sent]("sent"), judge("total", "SELECT count(*) AS n FROM wallets").Event()}
		requireNoWrite := func(want string) {
			before := s.everything()
			for _, user := range []site{s, reader} {
				p := user.deployPlan(next...)
				require.True(t, p.OK() && p.Migrate, p.String())
				require.Contains(t, p.String(), want)
				require.Contains(t, user.version(2).deployPlan(next...).String(), "the table wallets is created")
			}
			require.Equal(t, before, s.everything())
		}
		requireNoWrite("old instances: none")
		s.after([]service.Event{settingIn(wallets)}, funded{"a", 1})
		requireNoWrite("the column wallets.note is added in place")

		s.execAll("ALTER TABLE waltz_high_water_marks DROP COLUMN stamp", "ALTER TABLE waltz_high_water_marks RENAME COLUMN open_letters TO dead")
		s.withFormerVersions(3)
		requireNoWrite("Waltz's own tables are migrated")
	})
}

func TestAPlanNeedsNoDeployMetadata(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s = s.tables(createItems)
		s.after([]service.Event{nothing[funded]("funded")}, funded{"a", 1})
		s.forget()
		s.withFormerVersions(5)
		s.execAll("DROP TABLE waltz_service_names", "DROP TABLE waltz_reaction_errors")
		before := s.everything()
		p := s.deployPlan(nothing[funded]("funded"))
		require.True(t, p.OK() && p.Migrate, p.String())
		require.Equal(t, "continue", p.OldInstances.Fate)
		require.Contains(t, headings(s.deployPlan(nothing[sent]("sent"))), "refusal kind funded")
		require.Equal(t, before, s.everything())
	})
}

func TestAPlanForPeopleAndForPrograms(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 1})
	require.False(t, s.deployPlan(settingIn(wallets)).Migrate)
	p := s.deployPlan(settingNoted(true))
	require.Contains(t, p.String(), `
old instances: stop deciding when the first new instance is ready
rollback:      waltz service fence test --to 0 --without wallets.balance
               then start the old build
               only until the first use of the column wallets.note

OK: start this build.
`)
	p.Findings = p.Findings[:1]
	text, err := json.Marshal(p)
	require.NoError(t, err)
	require.JSONEq(t, `{"service": "test", "version": 1, "fence": 0, "ok": true, "serving_version": 1, "migrate": true,
		"findings": [{"level": "change", "part": "column", "name": "wallets.note", "action": "create", "text": "the column wallets.note is added in place"}],
		"old_instances": {"fate": "fenced"},
		"rollback": {"way": "command", "command": ["waltz", "service", "fence", "test", "--to", "0", "--without", "wallets.balance"], "until": ["the column wallets.note"]}}`, string(text))
}

func TestAPlanListsAllRefusalsWithTheirEdits(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{settingIn(indexedWallets(sameBalance)), nothing[sent]("sent")}, funded{"a", 1}, sent{})
	require.NoError(t, service.Migrate(t.Context(), s.version(2).Options, settingIn(indexedWallets(sameBalance)), nothing[sent]("sent"))) // it is abandoned
	p := s.deployPlan(settingWide())
	require.Subset(t, headings(p), []string{"refusal kind sent", "refusal table wallets", "refusal index wallets.balance", "refusal fence test"})
	require.Contains(t, p.String(), "set in the options: Version: 3, Fence: 1")

	p = s.deployPlan(service.On("one", none[sent]), service.On("two", none[funded]))
	require.Equal(t, []string{"refusal kind one", "refusal kind two"}, headings(p))
}

func TestAPlanRefusesAnOldBuild(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	s.after(bank, funded{"a", 1})
	s.version(2).after(bank, sent{"a", "a", 1})
	require.Contains(t, headings(s.deployPlan(onFunded)), "refusal kind sent")
	s.version(2).fenced(1).after(bank, funded{"a", 1})
	for _, old := range []site{s, s.emptied()} {
		p := old.deployPlan(bank...)
		require.False(t, p.OK())
		require.Contains(t, p.String(), "waltz service fence test --to 0")
	}
}

func TestAPlanRefusesAnotherLogOrSet(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	s.after(bank, funded{"a", 1})
	elsewhere := onSQLite(t, 2)
	elsewhere.Database = s.Database
	for _, wrong := range []site{s.only(0), elsewhere} {
		p := wrong.deployPlan(bank...)
		require.False(t, p.OK())
		wrong.refuses(p.Findings[0].Text, bank...)
	}
}

func TestAnAbandonedTableIsNoRename(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 1})
	for _, name := range []string{"copies", "others"} {
		require.NoError(t, service.Migrate(t.Context(), s.Options, settingIn(wallets, service.NewTable[string, wallet](name)).FromNowOn()))
	}
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 2})
}

func TestRowsThatTheLogLacksAreRefused(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		const create = "CREATE TABLE IF NOT EXISTS legacy (n INT)"
		const want = "the table legacy has rows that are not in the log"
		s = s.tables(create)
		s.execAll(create, "INSERT INTO legacy VALUES (1)")
		s.refuses(want, nothing[funded]("funded"))
		s.execAll("DELETE FROM legacy")
		s.start(nothing[funded]("funded"))
	})
}

func TestAStartNeedsDeployMetadata(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql"}, 1, func(t *testing.T, s site) {
		own := nothing[funded]("funded")
		s.after([]service.Event{own}, funded{"a", 1})
		limited := s.limited()
		s.forget()
		limited.refuses("waltz migrate up", own)
		s.after([]service.Event{own}) // the table is back, without its privileges
		require.False(t, limited.deployPlan(own).OK())
		limited.refuses("waltz migrate grants", own)
	})
}

func TestAVersionThatBreaksAReadersViewIsRefused(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql", "mariadb"}, 1, func(t *testing.T, s site) {
		s.ReaderPrefix = "current_"
		s.start(settingNoted(false)).put(funded{"a", 1})
		s.readersSee("SELECT count(*) FROM current_wallets", "1")
		s.execAll("CREATE VIEW balances AS SELECT balance FROM current_wallets", "CREATE VIEW notes AS SELECT note FROM current_wallets")
		s = s.version(2).fenced(1)
		s.refuses(`notes" would no longer work`, settingIn(wallets))
		s.execAll("DROP VIEW notes")
		require.True(t, s.deployPlan(settingIn(wallets)).OK())
		s.refuses(`balances" would no longer work`, settingIn(service.NewTable[string, wallet]("accounts").LockName("wallets")))
	})
}

func TestAMigrationMustSayThatItHasFilledATable(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{nothing[funded]("funded")}, funded{"a", 1})
	counts := service.NewEntity("count", func(context.Context, service.View, string) (int, error) { return 0, nil })
	next := service.On("funded", none[funded], service.Changes(counts, purseOf))
	s.refuses("then declare the kind with FromNowOn", next)
	require.Contains(t, s.deployPlan(next.FromNowOn()).String(), "whether your migrations fill what they add")
	s.start(next.FromNowOn())
}

func TestAPlanWarnsOfADatabaseThatHasNeverServed(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).fenced(1)
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 1})
	const remedy = "check the database's address"
	require.NotContains(t, s.deployPlan(settingIn(wallets)).String(), remedy)
	require.Contains(t, s.emptied().deployPlan(settingIn(wallets)).String(), remedy)
}
