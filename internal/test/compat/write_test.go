//go:build compat

package compat

import (
	"flag"
	"path"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var writeFlag = flag.String("write", "", "the number of the release that is being made, whose fixtures TestWriteFixtures then puts into testdata")

// With the flag -write, the checkout writes the fixtures of the release that is being made. Without it, the checkout
// writes and opens those scenarios that no rollback writes, which shows that their writers still work.
func TestWriteFixtures(t *testing.T) {
	if *writeFlag == "" {
		for name, s := range scenarios {
			if s.write != nil && !last.hasFixture(name) {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					handOver(t, name, s.systems[0], checkout)
				})
			}
		}
		return
	}

	writer := releases[len(releases)-1]
	require.True(t, writer.name == *writeFlag && writer.commit == "", "-write must name the release that catalog_test.go lists without a commit")
	writer.build = checkout.build

	for _, e := range catalog {
		if e.release != writer.name {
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

// handOver lets the checkout write a scenario, and a release open it.
func handOver(t *testing.T, name, system string, opener release) {
	archive := filepath.Join(t.TempDir(), "fixture.tar.gz")

	// The subtest drops the writer's databases when it ends, and with them their replication slots.
	require.True(t, t.Run("write", func(t *testing.T) {
		f := newFixture(t, system, checkout)
		f.creator = &opener // only a database that was upgraded can be rolled back
		scenarios[name].write(f)
		f.save(archive)
	}))

	scenarios[name].open(loadFixture(t, archive, system, checkout, opener))
}
