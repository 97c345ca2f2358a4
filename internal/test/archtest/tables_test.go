package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// fixedTableInSQL finds a statement on one of Waltz's fixed tables. Messages have no capitals.
var fixedTableInSQL = regexp.MustCompile(`\b(FROM|JOIN|INTO|UPDATE|TABLE|EXISTS)\s+` +
	`waltz_(high_water_marks|keys|dead_letters|service_(records|tables|kinds|names)|reaction_errors)\b`)

// tableOwners are the packages that may write SQL on those tables.
var tableOwners = []string{
	"applier/sqlite", "applier/postgres", "applier/mysql", "applier/internal/tables", // the drivers
	"migrations", "internal/sql/viewstate",
	"applier/appliertest", "internal/test/...", "examples/...",
	"internal/lab/bench/transferbench", // it makes up old keys in its scratch tables
}

func TestOnlyOwnersQueryTheFixedTables(t *testing.T) {
	top, err := filepath.Abs(root)
	require.NoError(t, err)
	for _, p := range project(t).own {
		if matches(p.shortPath(), tableOwners) {
			continue
		}
		for _, file := range p.files(false) {
			rel, err := filepath.Rel(top, file)
			require.NoError(t, err)
			f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			for n := range ast.Preorder(f) {
				literal, is := n.(*ast.BasicLit)
				if is && fixedTableInSQL.MatchString(literal.Value) {
					t.Errorf("%s has %q: SQL on Waltz's tables belongs in internal/sql/viewstate", rel, fixedTableInSQL.FindString(literal.Value))
				}
			}
		}
	}
}
