package docs

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	contextsTutorial  = "contexts/tutorial.md"
	contextsDatabases = "contexts/databases.md"
)

// The tutorial works with one database server, on which its administrator's statements create all users.
// On MySQL, it gets exactly the changes that the page on databases lists.
func TestTheTutorialOfContexts(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	install(t, "./cmd/waltz")

	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		steps := withPrivileges(t, events(t, contextsTutorial), "Privileges on PostgreSQL", "postgres://service:secret@127.0.0.1:5432/stock")
		followOn(t, servers.PostgreSQL(t), "postgres", "127.0.0.1:5432", steps)
	})
	t.Run("MySQL", func(t *testing.T) {
		t.Parallel()
		steps := withPrivileges(t, tutorialOnMySQL(t), "Privileges on MySQL", "mysql://service:secret@127.0.0.1:3306/stock")
		followOn(t, servers.MariaDB(t), "mysql", "127.0.0.1:3306", steps)
	})
}

// followOn follows some steps, in which an address stands for the server.
func followOn(t *testing.T, server *dbtest.Server, kind, address string, steps []event) {
	r := newReader(t)
	r.useCheckout()
	r.urls = map[string]string{kind: server.NewDatabase(t)}
	r.replaced = append(r.replaced, address, server.Addr())
	for _, e := range steps {
		r.follow(e)
	}
}

// withPrivileges lets the tutorial's first instance run as the restricted user that a section creates.
func withPrivileges(t *testing.T, steps []event, heading, address string) []event {
	first := slices.IndexFunc(steps, func(e event) bool { return len(e.directive) > 1 && e.directive[1] == "one" })
	require.NotEqual(t, -1, first)
	steps[first].text = "WALTZ_DB=" + address + " " + steps[first].text
	_, grants := section(t, contextsDatabases, heading)
	return slices.Insert(steps, first, grants...)
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// tutorialOnMySQL returns the tutorial's steps with another preparation, and with the replacements of a table.
func tutorialOnMySQL(t *testing.T) []event {
	text, preparation := section(t, contextsDatabases, "The tutorial on MySQL")
	var replacements []string
	for _, row := range tableRows(text) {
		for _, old := range codeSpan.FindAllStringSubmatch(row.label, -1) {
			replacements = append(replacements, old[1], strings.Trim(row.cells["write"], "`"))
		}
	}

	steps := events(t, contextsTutorial)
	for i := range steps {
		steps[i].text = strings.NewReplacer(replacements...).Replace(steps[i].text)
	}
	_, onPostgreSQL := section(t, contextsTutorial, "Prepare the database")
	at := slices.IndexFunc(steps, func(e event) bool { return e.line == onPostgreSQL[0].line })
	return slices.Replace(steps, at, at+len(onPostgreSQL), preparation...)
}

// section returns the text and the events between a heading and the next one.
func section(t *testing.T, page, heading string) (string, []event) {
	before, after, found := strings.Cut(readFile(t, page), "# "+heading+"\n")
	require.True(t, found, "%s has no heading %q", page, heading)
	text, _, _ := strings.Cut(after, "\n##")

	first := 1 + strings.Count(before, "\n")
	last := first + 1 + strings.Count(text, "\n")
	return text, slices.DeleteFunc(events(t, page), func(e event) bool { return e.line < first || e.line > last })
}

var (
	linkToPage = regexp.MustCompile(`\]\(([^)#:]+\.md)`)
	// onServices matches the paths of the pages about declared services.
	onServices = regexp.MustCompile(`^(services/.*|tutorial|production/running|reference/(tables|requests|reactions|reports|testing|changes|fence|program))\.md$`)
)

// Somebody who writes contexts need not learn declared services, except to call another system.
func TestThePagesOnContextsLinkToNoPageOnServices(t *testing.T) {
	pages, err := filepath.Glob("contexts/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages)
	effects, _ := section(t, "contexts/recipes.md", "Call a payment provider")

	for _, page := range pages {
		text := strings.Replace(readFile(t, page), effects, "", 1)
		for _, link := range linkToPage.FindAllStringSubmatch(text, -1) {
			if target := path.Join("contexts", link[1]); onServices.MatchString(target) {
				t.Errorf("%s links to %s: say what contexts need in docs/contexts", page, target)
			}
		}
	}
}
