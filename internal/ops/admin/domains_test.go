package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
)

func TestAMajorityInOneOfSeveralDomainsIsARisk(t *testing.T) {
	for domains, vital := range map[string]string{"abc": "", "aaa": "", "aabbc": "", "abb": "b", "aabb": "ab", "aaabc": "a"} {
		s := newScene(len(domains), 2).status()
		for i, domain := range domains {
			s.Storages[i].Group = string(domain)
		}

		d := Diagnose(s, "", time.Time{})

		var named string
		for _, f := range d.Warnings {
			require.True(t, f.Risk)
			named += strings.TrimPrefix(f.About, "failure domain ")
		}
		require.Equal(t, vital, named, domains)
		require.Equal(t, OK, d.Health, "scripts wait for this")
	}
}

func TestASiteThatIsCutOffGetsNoHarmfulAdvice(t *testing.T) {
	c := newScene(3, 3)
	c.stopLastServer()
	findings := func() string {
		s := c.status()
		s.MetadataProblem = "no answer"
		s.States = []PartitionState{c.withoutOwner()}
		return fmt.Sprint(s.Findings(""))
	}

	c.found["s1"] = answer{err: context.DeadlineExceeded}
	require.NotRegexp(t, "cut off|0 replicas|rebalance", findings())

	c.found["s2"] = c.found["s1"]
	require.Regexp(t, "cut off: .* s1, s2[.]", findings())
	require.NotRegexp(t, "0 replicas|waltz |not running|go on", findings())

	c.found["s2"] = answer{err: context.Canceled, deserted: true}
	require.Contains(t, findings(), "start it again", "its machine answers")
}

// withoutOwner returns what is known of the partition if neither its server nor the metadata answers.
func (c *scene) withoutOwner() PartitionState {
	return new(Cluster).describe(0, metadata.PartitionState{}, nil, c.found)
}
