//go:build compat

package compat

import (
	"flag"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var writeFlag = flag.String("write", "", "the number of the last release, whose fixtures TestWriteFixtures then puts into testdata")

// With the flag -write, the last release writes its fixtures. Without it, that release writes one into a temporary
// folder, which shows that the writer still works.
func TestWriteFixtures(t *testing.T) {
	if *writeFlag == "" {
		handOver(t, "backup", "sqlite", last, checkout)
		return
	}

	writers := map[string]release{}
	for _, r := range releases {
		if strings.HasPrefix(r.name, *writeFlag) && r.commit == last.commit {
			writers[r.name] = built(r)
		}
	}
	require.NotEmpty(t, writers, "-write must name the last release")

	for _, e := range catalog {
		writer, selected := writers[e.release]
		if !selected {
			continue
		}
		for _, system := range e.systems() {
			t.Run(path.Join(e.release, e.scenario, system), func(t *testing.T) {
				t.Parallel()
				f := newFixture(t, system, writer)
				scenarios[e.scenario].write(f)
				f.save(e.file(system))
			})
		}
	}
}

// handOver lets one release write a scenario, and another one open it.
func handOver(t *testing.T, name, system string, writer, opener release) {
	archive := filepath.Join(t.TempDir(), "fixture.tar.gz")

	// The subtest drops the writer's databases when it ends, and with them their replication slots.
	require.True(t, t.Run("write", func(t *testing.T) {
		f := newFixture(t, system, writer)
		if writer.name == checkout.name { // only a database that was upgraded can be rolled back
			f.creator = &opener
		}
		scenarios[name].write(f)
		f.save(archive)
	}))

	scenarios[name].open(loadFixture(t, archive, system, writer, opener))
}
