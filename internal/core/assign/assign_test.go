package assign

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

func servers(names ...string) (all []Server) {
	for _, name := range names {
		all = append(all, Server{Server: metadata.Server{Name: name, Address: name + ":1"}})
	}
	return all
}

func owners(a metadata.Assignment) (all []string) {
	for _, o := range a.Partitions {
		all = append(all, o.Server)
	}
	return all
}

// A server comes, is stopped, and another one dies. Only the partitions that must move do so.
func TestServersComeAndGo(t *testing.T) {
	a, changed := Next(metadata.Assignment{}, 6, servers("a"))
	require.True(t, changed)
	require.Equal(t, []string{"a", "a", "a", "a", "a", "a"}, owners(a))
	require.Equal(t, metadata.Owner{Server: "a", Generation: 1}, a.Partitions[0])

	a, _ = Next(a, 6, servers("a", "b", "c"))
	require.Equal(t, []string{"a", "a", "c", "b", "c", "b"}, owners(a))
	require.Equal(t, metadata.Owner{Server: "b", Generation: 2, From: "a"}, a.Partitions[5])
	_, changed = Next(a, 6, servers("a", "b", "c"))
	require.False(t, changed)

	leaving := servers("a", "b", "c")
	leaving[0].Leaving = true
	b, _ := Next(a, 6, leaving)
	require.Equal(t, []string{"b", "c", "c", "b", "c", "b"}, owners(b))
	require.Equal(t, "a:1", b.Servers["a"], "whoever hands over can still be reached")

	b, changed = Next(b, 6, servers("c"))
	require.True(t, changed)
	require.Equal(t, []string{"c", "c", "c", "c", "c", "c"}, owners(b))
	_, changed = Next(b, 6, nil)
	require.False(t, changed, "without servers, nothing moves")
}

func TestPreferences(t *testing.T) {
	a, _ := Next(metadata.Assignment{}, 4, servers("a", "b"))
	for i := range a.Partitions {
		a.Partitions[i].Prefer = "b"
	}
	a, _ = Next(a, 4, servers("a", "b"))
	require.Equal(t, []string{"b", "b", "b", "b"}, owners(a))
	a, _ = Next(a, 4, servers("a"))
	require.Equal(t, []string{"a", "a", "a", "a"}, owners(a), "while b is away")
	a, _ = Next(a, 4, servers("a", "b"))
	require.Equal(t, []string{"b", "b", "b", "b"}, owners(a), "preferences last")
}

func TestOwnersFollowTheOrderOfChoices(t *testing.T) {
	a := metadata.Assignment{Partitions: slices.Repeat([]metadata.Owner{{Prefer: "c", Fallback: "d,b"}}, 4)}
	for _, step := range []struct {
		why    string
		states map[string]State
		owner  string
	}{
		{"the first choice", nil, "c"},
		{"a doubt moves nothing", map[string]State{"c": Probation}, "c"},
		{"the second choice", map[string]State{"c": Unreachable}, "d"},
		{"the first has only just returned", map[string]State{"c": Probation}, "d"},
		{"the third choice", map[string]State{"c": Probation, "d": Unreachable}, "b"},
		{"any server", map[string]State{"b": Unreachable, "c": Unreachable, "d": Unreachable}, "a"},
		{"back to the second", map[string]State{"c": Probation}, "d"},
		{"back to the first", nil, "c"},
	} {
		living := servers("a", "b", "c", "d")
		for i, s := range living {
			living[i].Peers = step.states[s.Name]
		}

		a, _ = Next(a, 4, living)

		require.Equal(t, slices.Repeat([]string{step.owner}, 4), owners(a), step.why)
	}
}

func TestOwnersDoNotFollowAFlappingChoice(t *testing.T) {
	a := metadata.Assignment{Partitions: []metadata.Owner{{Server: "a", Prefer: "a", Fallback: "c"}}}
	contact := ServerContact()
	pass := func(seconds int, answers bool) string {
		for range seconds * TicksPerSecond {
			if contact.Tick(); answers {
				contact.Answered()
			}
			living := servers("a", "b", "c")
			report := &metadata.Report{Version: metadata.ReportVersion, Servers: map[string]metadata.Reach{"a": contact.Reach()}}
			Assess(living, []metadata.ServerEntry{{Server: living[0].Server}, {Server: living[1].Server, Report: report}}, nil)
			a, _ = Next(a, 1, living)
		}
		return a.Partitions[0].Server
	}

	var seen string
	for range 5 {
		seen += pass(7, false) + pass(8, true) + " "
	}

	require.Equal(t, "ca ca cc cc cc ", seen)
	require.Equal(t, "a", pass(30, true))
}

// A server that can't reach the metadata would not hear that it got a partition. So it keeps what
// it has, and the others share the rest.
func TestAwayServersGetNothing(t *testing.T) {
	a, _ := Next(metadata.Assignment{}, 6, servers("a", "b", "c"))
	require.Equal(t, []string{"a", "b", "c", "a", "b", "c"}, owners(a))
	living := servers("a", "b")
	living[0].Away, living[0].Open = true, []txn.Partition{0, 3}
	a, _ = Next(a, 6, living)
	require.Equal(t, []string{"a", "b", "b", "a", "b", "b"}, owners(a))
	living[1].Leaving = true
	_, changed := Next(a, 6, living)
	require.False(t, changed, "nobody can take anything")
	living = servers("a", "d")
	living[0].Away, living[0].Open = true, []txn.Partition{3}
	for i := range a.Partitions {
		a.Partitions[i].Prefer = "a"
	}
	a, _ = Next(a, 6, living)
	require.Equal(t, []string{"d", "d", "d", "a", "d", "d"}, owners(a), "it keeps what it has open")
}

// Another process has the name now. The old one may still run, and must not open anything.
func TestAnotherServerWithTheName(t *testing.T) {
	a, _ := Next(metadata.Assignment{}, 1, servers("a"))
	other := servers("a")
	other[0].Address = "elsewhere:1"
	a, changed := Next(a, 1, other)
	require.True(t, changed)
	require.Equal(t, metadata.Owner{Server: "a", Generation: 2}, a.Partitions[0])
	owns, _ := Duty(servers("a")[0].Server, 0, a, other)
	require.False(t, owns, "the old process")
	owns, _ = Duty(other[0].Server, 0, a, other)
	require.True(t, owns)
}

// The controller is the first living server that can reach the metadata.
func TestControllerReachesTheMetadata(t *testing.T) {
	all := servers("a", "b", "c", "d")
	a, _ := Next(metadata.Assignment{}, 4, all)
	entries := []metadata.Server{all[1].Server, all[2].Server}
	living := Living(all[2].Server, entries, a,
		func(address string) bool { return address == "b:1" },
		func(address string) ([]txn.Partition, bool) { return []txn.Partition{0}, address == "a:1" })
	require.Equal(t, []Server{{Server: all[0].Server, Away: true, Open: []txn.Partition{0}}, all[2]}, living, "a answers, b is deserted, d is gone")
	require.True(t, Controls(all[2].Server, living))
	require.False(t, Controls(all[0].Server, living))
	require.False(t, Controls(all[0].Server, nil))
}

// The rules hold after any history, and no more partitions move than must.
func TestRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		partitions := rapid.IntRange(1, 40).Draw(t, "partitions")
		var now metadata.Assignment
		for range rapid.IntRange(1, 8).Draw(t, "changes") {
			var there []Server
			for i := range 6 {
				if rapid.IntRange(0, 2).Draw(t, "there") > 0 {
					s := metadata.Server{Name: fmt.Sprint("s", i), Address: fmt.Sprintf("s%d:1", i), Leaving: rapid.IntRange(0, 4).Draw(t, "leaving") == 0}
					there = append(there, Server{Server: s})
				}
			}
			if len(now.Partitions) > 0 {
				now.Partitions[rapid.IntRange(0, partitions-1).Draw(t, "partition")].Prefer = rapid.SampledFrom([]string{"", "s0", "s1"}).Draw(t, "prefer")
			}
			next, changed := Next(now, partitions, there)
			judge(t, now, next, there)
			_, again := Next(next, partitions, there)
			require.False(t, again, "it is stable")
			require.Equal(t, changed, len(now.Partitions) == 0 || !slices.Equal(owners(now), owners(next)) || fmt.Sprint(now.Servers) != fmt.Sprint(next.Servers))
			now = next
		}
	})
}

func judge(t *rapid.T, now, next metadata.Assignment, there []Server) {
	load, movable := map[string]int{}, map[string]int{}
	for _, s := range there {
		if !s.Leaving {
			load[s.Name] = 0
		}
	}
	if len(load) == 0 {
		return
	}
	lost, moved := 0, 0
	for i, o := range next.Partitions {
		require.Contains(t, load, o.Server, "its owner is there")
		load[o.Server]++
		if _, there := load[o.Prefer]; there {
			require.Equal(t, o.Prefer, o.Server)
		} else {
			movable[o.Server]++
		}
		if i < len(now.Partitions) {
			was := now.Partitions[i]
			if was.Server != o.Server {
				moved++
				require.Equal(t, was.Generation+1, o.Generation)
				require.Equal(t, was.Server, o.From)
			} else {
				require.Equal(t, was.Generation, o.Generation)
			}
			if _, there := load[was.Server]; !there {
				lost++
			}
		}
	}
	least := slices.Min(values(load))
	for name, n := range movable {
		require.True(t, n == 0 || load[name] <= least+1, "%s has %d, another %d", name, load[name], least)
	}
	if len(movable) > 0 && !slices.ContainsFunc(next.Partitions, func(o metadata.Owner) bool { return o.Prefer != "" }) {
		must := lost
		for name := range load {
			must += max(0, count(now, name)-len(next.Partitions)/len(load))
		}
		require.LessOrEqual(t, moved, must, "only what must move does so")
	}
}

func values(m map[string]int) (all []int) {
	for _, n := range m {
		all = append(all, n)
	}
	return all
}

// count returns the number of partitions that a server has.
func count(a metadata.Assignment, server string) (n int) {
	for _, o := range a.Partitions {
		if o.Server == server {
			n++
		}
	}
	return n
}

func TestOwnersCanBeLimited(t *testing.T) {
	var a metadata.Assignment
	next := func(living []Server) []string {
		a, _ = Next(a, 4, LimitOwners(living, a, 2))
		return owners(a)
	}
	require.Equal(t, []string{"b", "c", "b", "c"}, next(servers("b", "c", "d")))
	all := servers("a", "b", "c", "d")
	require.Equal(t, []string{"b", "c", "b", "c"}, next(all))
	all[1].Leaving = true
	require.Equal(t, []string{"a", "c", "a", "c"}, next(all))
}
