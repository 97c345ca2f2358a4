package archtest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// registrars are the packages that register routes on http.DefaultServeMux when they are imported,
// each with the public packages whose API forces that import. service.DefaultHandler hides the
// routes.
var registrars = map[string][]string{
	// Prometheus's client imports it. These packages return its collectors, or use one that does.
	"expvar": {"app", "applier/metrics", "embedded", "pglog", "server", "storage/host", "waltz/waltztest"},
	// gRPC imports it. These packages use gRPC, or the types of the client.
	"golang.org/x/net/trace": {
		"app", "applier/...", "embedded", "metadata/zk", "pglog", "proto/*", "server", "sinks", "storage/host",
		"txcontext", "waltz/...",
	},
}

// registration matches a line of code that uses http.DefaultServeMux to register a route.
var registration = regexp.MustCompile(`(?m)^\s*http\.(DefaultServeMux\.)?Handle(Func)?\(`)

// registersRoutes reports whether a package has code that adds routes to http.DefaultServeMux.
func registersRoutes(t *testing.T, p pkg) bool {
	if !slices.Contains(p.Imports, "net/http") {
		return false
	}
	return slices.ContainsFunc(p.files(false), func(file string) bool {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		return registration.Match(source)
	})
}

// Importing Waltz must publish no route that the program did not ask for.
func TestPublicPackagesRegisterOnlyHiddenRoutes(t *testing.T) {
	g := project(t)
	var found []string
	for path, p := range g.all {
		if p.Name != "main" && registersRoutes(t, p) {
			found = append(found, path)
		}
	}
	for registrar := range registrars {
		require.Contains(t, found, registrar, "it registers no routes any more")
	}
	for _, p := range g.own {
		path := p.shortPath()
		if p.Name == "main" || strings.Contains(path, "internal") || matches(path, []string{"examples/..."}) {
			continue
		}
		for _, registrar := range found {
			linked := registrar == p.ImportPath || slices.Contains(p.Deps, registrar)
			if linked && !matches(path, registrars[registrar]) {
				t.Errorf("%s links %s, which registers routes on http.DefaultServeMux", path, registrar)
			}
		}
	}
}
