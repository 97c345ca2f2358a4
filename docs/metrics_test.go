package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const metricsIntroduction = `# Metrics

Look up what a metric means. [Monitoring](../operating/monitoring.md) says how to scrape the metrics, and which to watch.
This page is generated from the code by ` + "`make docs-reference`" + `.
`

// family is what a helper adds to the metrics that it declares.
type family struct{ prefix, labels string }

// families are found by the name of the helper, or else by the file of the declaration.
var families = map[string][]family{
	"ofService":    {{"waltz_service_", "service"}},
	"perServer":    {{"waltz_server_", ""}},
	"perPartition": {{"waltz_server_", "partition"}},
	"perReplica":   {{"waltz_server_", "partition storage"}},

	"../applier/metrics/metrics.go":                    {{"waltz_applier_", "view partition"}},
	"../cmd/waltz/internal/capturemetrics/capturer.go": {{"waltz_capture_", "capture"}},
	"../cmd/waltz/internal/capturemetrics/sink.go":     {{"waltz_sink_source_", "view"}},
	"../cmd/waltz/internal/capturemetrics/series.go":   {{"waltz_capture_", "capture"}, {"waltz_sink_source_", "view"}},
}

// The page is made from the source, because a process exports some metrics only in rare states.
// TestShippedQueriesMatchARealScrape in cmd/waltz compares it with real processes.
func TestReferenceOfMetrics(t *testing.T) {
	testrun.NeedsBuildTools(t)
	files, err := exec.Command("git", "grep", "--untracked", "-l", "client_golang/prometheus", "--", "../*.go", ":!../*_test.go", ":!../examples").Output()
	require.NoError(t, err)
	rows := map[string]string{}
	for _, file := range strings.Fields(string(files)) {
		maps.Copy(rows, metricRows(t, file))
	}

	page := metricsIntroduction
	section := ""
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		if part := strings.Split(name, "_")[1]; part != section {
			section = part
			page += "\n## `waltz_" + part + "`\n\n| metric and labels | meaning |\n| --- | --- |\n"
		}
		page += rows[name]
	}

	requireCurrent(t, "reference/metrics.md", page)
}

// requireCurrent compares a generated page with its file, which make docs-reference writes first.
func requireCurrent(t *testing.T, file, page string) {
	t.Helper()
	if os.Getenv("WALTZ_UPDATE") != "" {
		require.NoError(t, os.WriteFile(file, []byte(page), 0o644))
	}
	require.True(t, page == readFile(t, file), "docs/%s is out of date: run make docs-reference", file)
}

var (
	declaration = regexp.MustCompile(`^\w+\n[A-Z0-9].* .*(\n\w+)*$`)
	addedLabel  = regexp.MustCompile(`\.with\("(\w+)"`)
)

// metricRows returns the rows for the metrics of a Go file, by name. A declaration is a call or a
// literal whose strings are a name, a sentence, and any labels.
func metricRows(t *testing.T, file string) map[string]string {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	require.NoError(t, err)

	rows := map[string]string{}
	known := namedStrings{}
	ast.Inspect(syntax, func(node ast.Node) bool {
		var texts []string
		helper := file
		switch node := node.(type) {
		case *ast.ValueSpec:
			known[node.Names[0].Name] = known.in(node.Values...)
		case *ast.AssignStmt:
			known[types.ExprString(node.Lhs[0])] = known.in(node.Rhs...)
		case *ast.CompositeLit:
			texts = known.in(node)
		case *ast.CallExpr:
			called := types.ExprString(node.Fun)
			texts = known.in(node.Args...)
			if label := addedLabel.FindStringSubmatch(called); label != nil {
				texts = append(texts, label[1])
			}
			if families[called] != nil {
				helper = called
			}
		}
		if !declaration.MatchString(strings.Join(texts, "\n")) {
			return true
		}

		members := families[helper]
		if strings.HasPrefix(texts[0], "waltz_") {
			members = []family{{}}
		}
		require.NotEmpty(t, members, "%s: add the prefix of %s to families", file, texts[0])
		for _, f := range members {
			name := f.prefix + texts[0]
			cell := "`" + name + "`"
			if labels := append(strings.Fields(f.labels), texts[2:]...); len(labels) > 0 {
				slices.Sort(labels)
				cell += " by " + strings.Join(labels, ", ")
			}
			rows[name] = fmt.Sprintf("| %s | %s |\n", cell, strings.ReplaceAll(texts[1], "|", `\|`))
		}
		return false
	})
	return rows
}

// namedStrings has the strings in the constants and variables of a file.
type namedStrings map[string][]string

// in returns the strings in expressions. It does not look into calls.
func (n namedStrings) in(expressions ...ast.Expr) (all []string) {
	for _, e := range expressions {
		switch e := e.(type) {
		case *ast.BasicLit:
			if text, err := strconv.Unquote(e.Value); err == nil {
				all = append(all, text)
			}
		case *ast.Ident:
			all = append(all, n[e.Name]...)
		case *ast.KeyValueExpr:
			all = append(all, n.in(e.Value)...)
		case *ast.CompositeLit:
			all = append(all, n.in(e.Elts...)...)
		}
	}
	return all
}
