package sinks

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAReplacementAppliesAnEditedStart(t *testing.T) {
	t.Parallel()
	past := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	future := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	for name, c := range map[string]struct {
		before, after   string
		allowIncomplete bool
		rebuilds        bool
		total           string
	}{
		"earliest":               {before: "latest", after: "earliest", rebuilds: true, total: "7"},
		"an earlier ID":          {before: "latest", after: "1", rebuilds: true, total: "6"},
		"an earlier time":        {before: "1", after: past, rebuilds: true, total: "7"},
		"a later ID":             {before: "earliest", after: "1", total: "7"},
		"a later ID, accepted":   {before: "earliest", after: "1", allowIncomplete: true, rebuilds: true, total: "6"},
		"the same place":         {before: "earliest", after: past, allowIncomplete: true, total: "7"},
		"unchanged latest":       {before: "latest", after: "latest", allowIncomplete: true, total: "4"},
		"unchanged, in the past": {before: "1", after: "1", allowIncomplete: true, total: "6"},
		"unchanged, in future":   {before: future, after: future, total: "4"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := "sqlite://" + t.TempDir() + "/view.db"
			log := waltztest.New(t, 1)
			client := log.Client()
			appendNumbers(t, client, 1, 2)
			catchUp(t, counter(t, db, c.before, 1, ""), client)
			appendNumbers(t, client, 4)
			edited := counter(t, db, c.after, 1, "")
			catchUp(t, edited, client)
			o := BuildOptions{Replace: true, AllowIncomplete: c.allowIncomplete}

			plan, err := edited.PlanBuild(t.Context(), func() (*waltz.Client, error) { return log.Client(), nil }, o)
			require.NoError(t, err)
			built, err := edited.Build(t.Context(), client, o)
			require.NoError(t, err)
			again, err := edited.Build(t.Context(), client, o)
			require.NoError(t, err)

			require.Equal(t, c.total, seen(t, db))
			require.Equal(t, c.rebuilds, plan.NeedsRebuild)
			require.Equal(t, c.rebuilds, !built.Kept)
			require.True(t, again.Kept)
		})
	}
}
