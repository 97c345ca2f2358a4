package contract

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAStoppedCopyNeitherFillsTheCatalogNorHidesADifference(t *testing.T) {
	now := time.Now()
	c := &Catalog{}
	for _, name := range []string{"a", "b", "stopped"} {
		c.SignOn(&Build{Service: name, Served: true, Tables: []*Table{{Lock: "t", Columns: "key (id int64), c0 int64"}}}, name, now)
	}
	layout := Layout{}
	for i := range 200 {
		layout[fmt.Sprint("t.c", i)] = "int64"
	}
	random := rand.New(rand.NewPCG(1, 2))
	round := func(drift uint32) {
		now = now.Add(WindowLength)
		sums := map[WindowID]*Sums{}
		windows := map[*Sums]WindowID{}
		for _, group := range c.Groups(64) {
			s := &Sums{Coverage: random.Uint64(), Columns: map[string]uint32{}, Layouts: []string{"all"}}
			for column := range layout {
				s.Columns[column] = random.Uint32()
			}
			sums[WindowAt(now, group)] = s
			windows[s] = WindowAt(now, group)
		}
		for _, name := range []string{"a", "b"} {
			c.Comparison.Add(Copy{Service: name}, windows, map[string]Layout{"all": layout})
			c.Compare(now)
			sums[WindowAt(now, 3)].Columns["t.c0"] += drift
		}
	}

	for range 20 {
		round(0)
	}
	require.Empty(t, c.Differences())
	round(1)

	require.Len(t, c.Differences(), 1)
	require.Zero(t, c.Tallies(now)[0].Missed)
	require.Less(t, len(compress(c.marshal())), 200_000)
}

// withUnequalDiscards returns a catalog of two copies, of which the first has discarded a shared kind.
func withUnequalDiscards(now time.Time) (*Catalog, [2]Discards) {
	c := &Catalog{}
	for _, name := range []string{"a", "b"} {
		c.SignOn(sharingBuild(name, 0), name, now)
	}
	c.Compare(now)

	both := [2]Discards{{Copy: Copy{Service: "a"}, Groups: []DiscardGroup{{Kind: 1, Count: 1}}}, {Copy: Copy{Service: "b"}}}
	c.Comparison.SetDiscards(both[0])
	c.Comparison.SetDiscards(both[1])
	return c, both
}

func sharingBuild(service string, version int) *Build {
	b := &Build{
		Service: service, Served: true,
		Tables: []*Table{{Lock: "t", Columns: "key (id int64), c0 int64"}}, Kinds: []*Kind{{Header: 1, Changes: []string{"t"}}},
	}
	b.Terms.Version = version
	return b
}

func TestAComparisonOfDiscardsOutlastsANewVersion(t *testing.T) {
	now := time.Now()
	c, both := withUnequalDiscards(now)
	c.RecordComplete(both, now)

	c.Service("b").Builds = nil
	c.SignOn(sharingBuild("b", 2), "b2", now)
	c.Compare(now)
	c.Comparison.SetDiscards(Discards{Copy: Copy{Service: "b", Version: 2}})

	require.Contains(t, c.Tallies(now)[0].Copies, Copy{Service: "b", Version: 2})
	require.Empty(t, c.Differences())
}
