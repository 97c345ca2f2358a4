package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// story writes a backup of two partitions, step by step. Each step takes an hour.
type story struct {
	t   *testing.T
	dir string
	w   *backup.Writer
	now time.Time
}

func newStory(t *testing.T, kinds ...string) *story {
	dir := t.TempDir()
	w, err := backup.OpenWriter(t.Context(), backup.Folder(dir), backup.Manifest{ClusterKey: "old", Partitions: 2, Kinds: kinds})
	require.NoError(t, err)
	return &story{t, dir, w, time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
}

// add adds a transaction whose time is ahead of the backup's clock by so much.
func (s *story) add(p txn.Partition, key string, ahead time.Duration) {
	s.now = s.now.Add(time.Hour)
	end := s.w.Ends[p]
	r := &record.Record{Partition: p, ID: end.Last + 1, Stamp: 9, Time: max(end.Time, txn.TimestampOf(s.now.Add(ahead))), Key: []byte(key)}
	require.NoError(s.t, s.w.Add(record.Append(nil, r, nil)))
	require.NoError(s.t, s.w.Flush(s.t.Context()))
}

// confirm stores a recovery point, and returns its time.
func (s *story) confirm() string {
	s.now = s.now.Add(time.Hour)
	s.w.Reach(&backup.RecoveryPoint{Low: s.w.Last(), Mark: s.w.Last(), High: s.w.Last(), Time: txn.TimestampOf(s.now)})
	require.NoError(s.t, s.w.Flush(s.t.Context()))
	return s.now.Format(time.RFC3339)
}

// restore returns the cuts as JSON, and the warnings.
func (s *story) restore(args ...string) (cuts, stderr string) {
	s.t.Helper()
	stdout, stderr, code := runHere(append([]string{"restore", "--from", s.dir, "--dir", s.t.TempDir(), "-o", "json"}, args...))
	require.Zero(s.t, code, stderr)
	var out struct{ Cuts json.RawMessage }
	require.NoError(s.t, json.Unmarshal([]byte(stdout), &out))
	return string(out.Cuts), stderr
}

func outcomeOf(p txn.Partition, id txn.ID) string {
	return reaction.Task{Lane: reaction.Lane{Service: "bank", Reaction: "credit", Partition: p}, ID: id, Stamp: 9}.DoneKey()
}

func TestRestoreDemandsAChoiceForFollowUps(t *testing.T) {
	t.Parallel()
	s := newStory(t) // the names of kinds may be missing
	s.add(0, "", 0)
	s.confirm()
	s.add(1, outcomeOf(0, 0), 0)
	s.add(1, outcomeOf(0, 1), 0)
	dir := t.TempDir() + "/new"
	for _, more := range [][]string{nil, {"--until", "2021-01-01T00:00:00Z"}} {
		stdout, stderr, code := runHere(append([]string{"restore", "--from", s.dir, "--dir", dir, "-o", "json"}, more...))
		require.Equal(t, 2, code, stderr)
		require.Contains(t, stderr, "--until complete  is consistent across partitions, and loses 2 transactions (2 in partition 1)")
		require.Contains(t, stderr, "including 1 follow-up (1 in partition 1) whose cause is lost")
		require.JSONEq(t, `{"choices": [
			{"until": "complete", "cuts": [0, -1], "lost": [0, 2], "beyond_complete": [0, 0], "outcomes_without_cause": [0, 0]},
			{"until": "end", "cuts": [0, 1], "lost": [0, 0], "beyond_complete": [0, 2], "outcomes_without_cause": [0, 1]}]}`, stdout)
		require.NoDirExists(t, dir)
	}
	cuts, said := s.restore("--until", "end")
	require.Equal(t, "[0,1]", cuts)
	require.Contains(t, said, "end at different moments")

	require.NoError(t, os.Remove(filepath.Join(s.dir, "objects/000000/0003")))
	cuts, said = s.restore("--until", "complete")
	require.Equal(t, "[0,-1]", cuts, "damage after the cut does not matter")
	require.Contains(t, said, "loses 2 transactions")
}

func TestRestoreTellsFollowUpsFromEffects(t *testing.T) {
	t.Parallel()
	s := newStory(t, reaction.Kind)
	s.add(0, "", 0)
	s.add(0, outcomeOf(0, 0), 0)
	s.confirm()
	s.add(0, "", 0)
	cuts, said := s.restore()
	require.Equal(t, "[2,-1]", cuts)
	require.Contains(t, said, "warning: the partitions of the backup end at different moments")

	s.add(1, outcomeOf(0, 2), 0)
	s.confirm()
	cuts, said = s.restore()
	require.Equal(t, "[2,0]", cuts)
	require.Empty(t, said, "there is nothing to choose")

	s.add(0, "", 0)
	restoreFails(t, 2, "the log has follow-ups", "--from", s.dir, "--dir", t.TempDir())
}

func TestRestoreKnowsAFollowUpWithoutAnOutcome(t *testing.T) {
	t.Parallel()
	s := newStory(t, reaction.Kind)
	claim := reaction.Record{Step: reaction.Claimed, Claim: &reaction.Claim{FollowUp: true}}
	r := &record.Record{Stamp: 9, Time: txn.TimestampOf(s.now), Header: reaction.Header, Data: claim.Data()}
	require.NoError(t, s.w.Add(record.Append(nil, r, nil)))
	s.confirm()
	s.add(0, "", 0)
	restoreFails(t, 2, "the log has follow-ups", "--from", s.dir, "--dir", t.TempDir())
}

func TestRestoreAfterAJumpOfTheServersClock(t *testing.T) {
	t.Parallel()
	s := newStory(t)
	s.add(0, "", 0)
	s.add(0, "", 24*time.Hour)
	s.add(0, "", 0)
	beforeMistake := s.confirm()
	s.add(1, "", 0)
	s.add(0, "", 0)
	s.confirm()
	cuts, said := s.restore("--until", "complete")
	require.Equal(t, "[3,0]", cuts)
	require.Contains(t, said, "transactions from the future in 1 partition")
	_, said, code := runHere([]string{"backup", "verify", "--from", s.dir})
	require.Zero(t, code)
	require.Contains(t, said, "transactions from the future")

	s.now = s.now.Add(48 * time.Hour) // the end of the backup shows nothing of the jump
	s.confirm()
	until := beforeMistake[:len("2020-01-01T00:")] + "30:00Z"
	cuts, said = s.restore("--until", until)
	require.Equal(t, "[0,-1]", cuts)
	require.Contains(t, said, "restore with --clock backup")
	cuts, said = s.restore("--until", until, "--clock", "backup")
	require.Equal(t, "[2,-1]", cuts)
	require.Empty(t, said)
}

func TestRestoreUpToATimeWhileTheBackupsClockWasAhead(t *testing.T) {
	t.Parallel()
	s := newStory(t)
	s.add(0, "", -24*time.Hour)
	complete := s.confirm()
	s.add(1, outcomeOf(0, 1), -24*time.Hour)
	restoreFails(t, 2, "the log has follow-ups", "--from", s.dir, "--dir", t.TempDir(), "--until", complete)
}
