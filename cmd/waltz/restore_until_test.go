package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func TestRestorePrintsChoicesAndWarnings(t *testing.T) {
	t.Parallel()
	from := t.TempDir()
	w, err := backup.OpenWriter(t.Context(), backup.Folder(from), backup.Manifest{ClusterKey: "old", Partitions: 2})
	require.NoError(t, err)
	future := txn.TimestampOf(time.Now().AddDate(1, 0, 0))
	require.NoError(t, w.Add(record.Append(nil, &record.Record{Stamp: 9, Time: future}, nil)))
	w.Reach(&backup.RecoveryPoint{Low: w.Last(), Mark: w.Last(), High: w.Last(), Time: 1})
	require.NoError(t, w.Flush(t.Context()))
	for id := range txn.ID(2) { // outcomes of the transactions 0 and 1 of partition 0
		key := reaction.Task{Lane: reaction.Lane{Service: "bank", Reaction: "credit"}, ID: id, Stamp: 9}.DoneKey()
		require.NoError(t, w.Add(record.Append(nil, &record.Record{Partition: 1, ID: id, Stamp: 9, Time: future, Key: []byte(key)}, nil)))
	}
	require.NoError(t, w.Flush(t.Context()))

	dir := t.TempDir() + "/new"
	stdout, stderr, code := runHere([]string{"restore", "--from", from, "--dir", dir, "--until", future.Time().Add(time.Hour).Format(time.RFC3339)})
	require.Equal(t, 2, code, stderr)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "--until complete  is consistent across partitions, and loses 2 transactions (2 in partition 1)")
	require.Contains(t, stderr, "including 1 follow-up (1 in partition 1) whose cause is lost")
	require.NoDirExists(t, dir)

	stdout, stderr, code = runHere([]string{"restore", "--from", from, "--dir", t.TempDir(), "-o", "json"})
	require.Zero(t, code, stderr)
	require.Contains(t, stderr, "--until complete loses 2 transactions (2 in partition 1)")
	var out struct{ Cuts, Choices json.RawMessage }
	require.NoError(t, json.Unmarshal([]byte(stdout), &out))
	require.JSONEq(t, `[0, -1]`, string(out.Cuts))
	require.JSONEq(t, `[
			{"until": "complete", "cuts": [0, -1], "lost": [0, 2], "beyond_complete": [0, 0], "outcomes_without_cause": [0, 0]},
			{"until": "end", "cuts": [0, 1], "lost": [0, 0], "beyond_complete": [0, 2], "outcomes_without_cause": [0, 1]}]`, string(out.Choices))

	const warning = "warning: the backup has transactions from the future"
	require.Contains(t, stderr, warning)
	_, stderr, code = runHere([]string{"backup", "verify", "--from", from})
	require.Zero(t, code)
	require.Contains(t, stderr, warning)
	require.Equal(t, []waltz.ID{0, -1}, restored(t, "--from", from, "--dir", dir, "--until", "2021-01-01T00:00:00Z", "--clock", "backup").Cuts)
}
