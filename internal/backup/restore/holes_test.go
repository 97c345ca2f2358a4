package restore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// restoreAs plans and runs the restore of a backup with two partitions.
func (pl *place) restoreAs(r Request) (*Plan, Result, error) {
	r.Open = objectstore.Open
	r.Status = func(string) {}
	r.Until.Name = UntilEnd
	p, err := NewPlan(pl.t.Context(), r)
	if err != nil {
		return p, Result{}, p.Advise(err)
	}
	pl.left.Store(never)
	o := p.Options
	o.Address = ""
	o.Metadata = pl
	o.Storages = pl
	o.Founding = metadata.Founding{Cluster: metadata.NewCluster("new", 2), Targets: [][]string{{"s1", "s2"}, {"s2", "s3"}}}
	o.Founding.Replication.Replicas = 2
	for _, name := range []string{"s1", "s2", "s3"} {
		o.Founding.Storages = append(o.Founding.Storages, metadata.Storage{Name: name, Address: name + ":1"})
	}
	result, err := Run(pl.t.Context(), o)
	return p, result, p.Advise(err)
}

func TestAHoleCostsOnlyTheHole(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		missing, damaged, unlisted []int // numbers of packs
		holes                      hole.List
	}{
		"the oldest pack":      {missing: []int{0}, holes: hole.List{{First: 0, Last: 3}}},
		"a pack and its entry": {missing: []int{2}, unlisted: []int{1, 2}, holes: hole.List{{First: 8, Last: 11}}},
		"several":              {missing: []int{1}, damaged: []int{0, 3}, holes: hole.List{{First: 0, Last: 7}, {First: 12, Last: 15}}},
		"the newest pack":      {damaged: []int{1, 4}, holes: hole.List{{First: 4, Last: 7}, {First: 16, Last: 19}}},
	} {
		t.Run(name, func(t *testing.T) {
			h := packedHistory(t, 5, 20, 4)
			h.pack(t, 0, 0, 4, 8, 12, 16, 20)
			h.pack(t, 1, 0, 4)
			dir := h.store.String()
			entries, _ := filepath.Glob(dir + "/packs/*/0/catalog/*/*")
			for _, n := range c.unlisted {
				require.NoError(t, os.Remove(entries[n]))
			}
			for _, n := range c.damaged {
				require.NoError(t, os.Truncate(h.packFile(t, n), 50))
			}
			for _, n := range slices.Backward(c.missing) {
				require.NoError(t, os.Remove(h.packFile(t, n)))
			}
			_, r, err := newPlace(t).restoreAs(Request{From: dir, AllowHoles: true})
			require.NoError(t, err)
			require.Empty(t, r.Retention.Holes, "the small objects still have all")

			require.NoError(t, os.Remove(dir+"/objects/000000/0001"))
			for _, adopt := range []bool{false, true} {
				pl := newPlace(t)
				_, _, err := pl.restoreAs(Request{From: dir})
				require.ErrorContains(t, err, "--allow-holes")
				p, r, err := pl.restoreAs(Request{From: dir, AllowHoles: true, Adopt: adopt})
				require.NoError(t, err)
				require.Equal(t, c.holes, r.Retention.Holes)
				require.Equal(t, PerPartition{c.holes.Count(), 0}, p.Lost(r.From.Cuts, r.Retention.Holes))
				pl.has(h, 19, 3)
				if len(c.holes.Outside(hole.Of(0, 0, r.Starts[0]-1))) > 0 {
					require.Equal(t, r.Starts[0]-1, r.Retention.Earlier[0].Cuts[0])
				} else {
					require.Empty(t, r.Retention.Earlier)
				}
			}

			p, r, err := newPlace(t).restoreAs(Request{From: dir, AcceptLoss: true})
			require.NoError(t, err)
			require.Equal(t, PerPartition{20 - int64(c.holes[0].First), 0}, p.Lost(r.From.Cuts, nil))
			require.Contains(t, strings.Join(p.Warnings, "\n"), "with --allow-holes")
		})
	}
}

func TestWithoutPacksTheLargerPartIsKept(t *testing.T) {
	t.Parallel()
	for object, cut := range map[string]txn.ID{"0002": 5, "0005": 3} {
		s := newStory(t)
		for range 6 {
			s.add(0, "", 0)
		}
		s.confirm()
		require.NoError(t, os.Remove(s.dir+"/objects/000000/"+object))
		p, r, err := newPlace(t).restoreAs(Request{From: s.dir, AllowHoles: true})
		require.NoError(t, err)
		require.Equal(t, cut, r.From.Cuts[0])
		require.Equal(t, PerPartition{2, 0}, p.Lost(r.From.Cuts, r.Retention.Holes))
	}
}
