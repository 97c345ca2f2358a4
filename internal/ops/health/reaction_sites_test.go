package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAMergeOfSitesHidesNoProblem(t *testing.T) {
	t.Parallel()
	now := time.Now()
	failed := func(ago time.Duration) Reaction {
		return Reaction{Failing: 1, Last: &Task{Error: "down", FailedAt: now.Add(-ago)}}
	}
	stalled := Reaction{stalled: time.Hour}
	stopped := viewpoint{stopped: true}

	for name, test := range map[string]struct {
		sites [2]Reaction
		want  []Level
	}{
		"calls that fail in one site":          {[2]Reaction{failed(time.Second), stalled}, []Level{Note}},
		"a hung call after a failure":          {[2]Reaction{failed(time.Hour), stalled}, []Level{Note, Bad}},
		"a task that has failed in both":       {[2]Reaction{failed(time.Hour), failed(time.Second)}, []Level{Note}},
		"a dead task that one has not applied": {[2]Reaction{failed(time.Hour), {Dead: 1}}, []Level{Note, Bad}},
		"a stopped site's outdated task":       {[2]Reaction{{Dead: 1, viewpoint: stopped}, {}}, nil},
		"two stopped sites":                    {[2]Reaction{{viewpoint: stopped}, {Dead: 1, viewpoint: stopped}}, []Level{Bad}},
	} {
		a, b := test.sites[0], test.sites[1]
		a.judge(&Options{now: func() time.Time { return now }})
		b.judge(&Options{now: func() time.Time { return now }})

		for _, order := range [][]Reaction{{a, b}, {b, a}} {
			merged := oncePerReaction(order)
			var levels []Level
			for _, f := range merged[0].Findings {
				levels = append(levels, f.Level)
			}

			assert.Len(t, merged, 1, name)
			assert.Equal(t, test.want, levels, name)
			assert.LessOrEqual(t, merged[0].Failing, 1, name)
		}
	}
}

func TestSitesSayOnceThatNobodyRunsAReaction(t *testing.T) {
	t.Parallel()
	site := func(db string) sourceResult {
		var r sourceResult
		r.DB = db
		r.inspection.value = &Inspection{ReactionFindings: []Finding{
			{Level: Bad, Text: "No instance runs mail.", Command: "waltz reaction list --open --db " + db},
			{Level: Bad, Text: "Its reactions are held.", Command: "waltz reaction release --db " + db},
		}}
		return r
	}

	findings := reactionsPart([]sourceResult{site("a"), site("b")}).Findings

	assert.Len(t, findings, 3)
	assert.Equal(t, "waltz reaction release --db b", findings[2].Command)
}
