package archtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// mutantRow matches the start of a row of scripts/mutants/mutants.tsv: mutant, package, test.
var mutantRow = regexp.MustCompile(`(?m)^([^#\s]+)\t(\S+)\t(\w+)`)

// Every row of the table must name a test that exists. The tests of scripts/mutants
// compare the table with the patches.
func TestMutantsNameTheirTests(t *testing.T) {
	tests := testFunctions(t)
	rows := mutantRow.FindAllStringSubmatch(readPage(t, "scripts/mutants/mutants.tsv"), -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		name, pkg, test := row[1], row[2], row[3]
		if !tests[pkg+"."+test] {
			t.Errorf("mutant %s: package %s has no %s", name, pkg, test)
		}
	}
}

// testFunctions returns the names of all tests of the module, such as waltz.TestAppend. The
// part before the dot is the package's path inside the module.
func testFunctions(t *testing.T) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	for _, p := range project(t).own {
		for _, file := range p.files(true) {
			if !strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, name := range testsIn(t, file) {
				tests[p.shortPath()+"."+name] = true
			}
		}
	}
	return tests
}
