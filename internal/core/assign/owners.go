package assign

import (
	"slices"

	"github.com/waltz-log/waltz/metadata"
)

// LimitOwners returns servers for [Next] of which at most limit can get partitions. Present owners come first.
// The others count as leaving, so they still hand over what they have.
func LimitOwners(servers []Server, now metadata.Assignment, limit int) []Server {
	owns := map[string]bool{}
	for _, o := range now.Partitions {
		owns[o.Server] = true
	}
	limited := slices.Clone(servers)
	for _, owners := range []bool{true, false} {
		for i, s := range servers {
			if !s.Leaving && owns[s.Name] == owners {
				limited[i].Leaving = limit <= 0
				limit--
			}
		}
	}
	return limited
}
