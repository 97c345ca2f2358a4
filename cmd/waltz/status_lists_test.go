package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// stop is a way in which work or a check can stop.
type stop struct {
	name         string
	play         func(*market)
	onPostgreSQL bool
	// covers has the entries of the product's lists whose stop the status shows in this way.
	covers []string
}

func stops() []stop {
	return []stop{
		{name: "never run", play: neverRun, covers: []string{"state Opening"}},
		{name: "stopped for good", play: stoppedForGood, covers: []string{"state Stopped"}},
		{name: "drained", play: drained, covers: []string{"state Draining"}},
		{name: "fenced", play: fenced, covers: []string{"state Fenced", "hold byHost"}},
		{name: "a takeover waits", play: takeoverWaits, covers: []string{"state Preparing", "state Checking", "state TakingOver"}},
		{name: "catching up is blocked", play: catchUpBlocked, covers: []string{"state CatchingUp"}},
		{name: "a dead letter", play: deadLetter, covers: []string{"job applier"}},
		{name: "a dead task", play: deadTask, covers: []string{"job reactions"}},

		// An error of these jobs ends the instance.
		{name: "stopped", play: stopped, covers: []string{"job memory", "job retention check", "job refusal watch"}},
		// These jobs report their failures through a retry.Job.
		{name: "a job keeps failing", play: jobKeepsFailing, covers: []string{
			"state Filling", "job index cleanup", "job added columns", "job activation", "job reports", "job extension", "job key expiry", "job record copies",
			"job alarms",
		}},

		{name: "held by an option", play: heldByOption, covers: []string{"hold byOption"}},
		{name: "paused", play: paused, covers: []string{"hold byOperator"}},
		{name: "a restored log", play: logRestored, covers: []string{"hold byRestore"}},
		{name: "a lost tail", play: tailLost, covers: []string{"hold byLoss", "state Lost", "job loss watch"}},
		{name: "a copied log", play: logCopied, onPostgreSQL: true, covers: []string{"hold byCopy"}},

		{name: "full declarations", play: declarationsFull, covers: []string{"job published declarations", "check other services"}},
		{name: "a discard in one site", play: discardedInOneSite, covers: []string{"check discards"}},
		{name: "a service joins", play: joinedUnderLoad, covers: []string{"check other copies"}},
		{name: "a site joins", play: joinedWithTheSameRows, covers: []string{"check other copies"}},
		{name: "a renamed site", play: renamedSite, covers: []string{"check other databases"}},
		{name: "a followed table", play: followedTableDiffers, covers: []string{"check other databases"}},
	}
}

// withoutStop returns the other entries of the product's lists, by the reason why the status needs no case for them.
func withoutStop() map[string][]string {
	return map[string][]string{
		"nothing has stopped":                      {"state Active"},
		"requests and tables are right without it": {"job forwarding", "job kind names"},
		"it only logs a warning":                   {"job removed routes", "job archive watch", "check prefixes"},
		"only the plan runs it, and the plan lists what it has not checked": {
			"check log and database", "check other versions", "check one read of the log", "check rollback", "check empty database",
			"check unused kinds", "check changes by hand", "check indexes and grants by hand", "check withdrawn releases", "check restore",
			"check other sets", "check rebuild", "check size of the rebuild", "check limits", "check committed kinds", "check FromNowOn elsewhere",
			"check dead letters", "check void transactions",
		},
		"an instance does not become active without it": {
			"check row security", "check declarations", "check succession", "check placement", "check indexes", "check fence",
			"check SQL readers", "check lockout", "check schedules", "check reactions", "check null types", "check text for people",
			"check time zone", "check skipped kinds", "check routes", "check reports", "check functions", "check keys of personal data",
			"check subjects", "check retention", "check unfinished checks", "check readable reports", "check discards since Open",
			"check snapshots", "check privileges", "check reactions since Open", "check erasures since Open",
			"check followed kinds",
		},
	}
}

func TestWhateverStopsShowsInTheStatus(t *testing.T) {
	t.Parallel()
	for _, s := range stops() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			play := func(m *market) {
				s.play(m)
				m.turnsGreen()
			}

			if s.onPostgreSQL {
				play(marketOnPostgreSQL(t))
			} else {
				inMarket(t, play)
			}
		})
	}
}

func TestEachStateHoldJobAndCheckHasACaseForTheStatus(t *testing.T) {
	t.Parallel()
	const parts = "../../applier/service/"
	listed := slices.Concat(
		enumerated(t, "state", parts+"internal/running/lifecycle/state.go"),
		enumerated(t, "hold", parts+"internal/reacting/reactor/pause.go"),
		named(t, "job", parts+"jobs.go", "jobs"),
		named(t, "check", parts+"internal/deploying/preflight/checks.go", "checksFor"),
	)

	known := slices.Concat(slices.Collect(maps.Values(withoutStop()))...)
	for _, s := range stops() {
		known = append(known, s.covers...)
	}

	for _, entry := range listed {
		require.True(t, slices.Contains(known, entry), "%q is new: add a case to stops, or say in withoutStop why it needs none", entry)
	}
	require.Subset(t, listed, known)
}

func parseSource(t *testing.T, file string) *ast.File {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	return f
}

// enumerated returns the constants of a file that iota numbers, each after a word.
func enumerated(t *testing.T, word, file string) (all []string) {
	for n := range ast.Preorder(parseSource(t, file)) {
		// Only the first of them has a type, and the others have no value.
		if spec, is := n.(*ast.ValueSpec); is && (spec.Type == nil) == (spec.Values == nil) {
			all = append(all, word+" "+spec.Names[0].Name)
		}
	}
	return all
}

// named returns the names in the list that a function builds, each after a word.
func named(t *testing.T, word, file, function string) (all []string) {
	for _, declaration := range parseSource(t, file).Decls {
		if f, is := declaration.(*ast.FuncDecl); !is || f.Name.Name != function {
			continue
		}
		for n := range ast.Preorder(declaration) {
			if field, is := n.(*ast.KeyValueExpr); is && strings.EqualFold(field.Key.(*ast.Ident).Name, "name") {
				name, err := strconv.Unquote(field.Value.(*ast.BasicLit).Value)
				require.NoError(t, err)
				all = append(all, word+" "+name)
			}
		}
	}
	return all
}
