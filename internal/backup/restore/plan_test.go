package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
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
func (s *story) confirm() time.Time {
	s.now = s.now.Add(time.Hour)
	s.w.Reach(&backup.RecoveryPoint{Low: s.w.Last(), Mark: s.w.Last(), High: s.w.Last(), Time: txn.TimestampOf(s.now)})
	require.NoError(s.t, s.w.Flush(s.t.Context()))
	return s.now
}

func outcomeOf(p txn.Partition, id txn.ID) string {
	return reaction.Task{Lane: reaction.Lane{Service: "bank", Reaction: "credit", Partition: p}, ID: id, Stamp: 9}.DoneKey()
}

func (s *story) plan(u Until) (*Plan, error) {
	open := func(dir string) (objectstore.Store, error) { return objectstore.Folder(dir), nil }
	return NewPlan(s.t.Context(), Request{From: s.dir, Until: u, Open: open, Status: func(string) {}})
}

func (s *story) cut(u Until) (cuts []txn.ID, warnings string) {
	s.t.Helper()
	p, err := s.plan(u)
	require.NoError(s.t, err)
	return p.Cut, strings.Join(p.Warnings, "\n")
}

func (s *story) demandsChoice(u Until) {
	s.t.Helper()
	_, err := s.plan(u)
	require.ErrorContains(s.t, err, "Choose one")
}

func TestPlanFollowsTheOperatorsChoice(t *testing.T) {
	t.Parallel()
	s := newStory(t) // the names of kinds may be missing
	s.add(0, "", 0)
	s.confirm()
	s.add(1, outcomeOf(0, 0), 0)
	s.add(1, outcomeOf(0, 1), 0)
	s.demandsChoice(Until{Time: txn.TimestampOf(s.now.AddDate(1, 0, 0))})
	cuts, said := s.cut(Until{Name: UntilEnd})
	require.Equal(t, []txn.ID{0, 1}, cuts)
	require.Contains(t, said, "end at different moments")

	require.NoError(t, os.Remove(filepath.Join(s.dir, "objects/000000/0003")))
	cuts, said = s.cut(Until{Name: UntilComplete})
	require.Equal(t, []txn.ID{0, -1}, cuts, "damage after the cut does not matter")
	require.Contains(t, said, "loses 2 transactions")
}

func TestPlanEndsWhereTheBackupIsComplete(t *testing.T) {
	t.Parallel()
	s := newStory(t)
	s.add(0, "", 0)
	s.confirm()
	s.add(1, "", 0)
	cuts, said := s.cut(Until{})
	require.Equal(t, []txn.ID{0, -1}, cuts)
	require.Contains(t, said, "loses 1 transaction")

	s.confirm()
	cuts, said = s.cut(Until{})
	require.Equal(t, []txn.ID{0, 0}, cuts)
	require.Empty(t, said, "there is nothing to choose")
}

func TestPlanAfterAJumpOfTheServersClock(t *testing.T) {
	t.Parallel()
	s := newStory(t)
	s.add(0, "", 0)
	s.add(0, "", 24*time.Hour)
	s.add(0, "", 0)
	beforeMistake := s.confirm()
	s.add(1, "", 0)
	s.add(0, "", 0)
	s.confirm()
	cuts, said := s.cut(Until{Name: UntilComplete})
	require.Equal(t, []txn.ID{3, 0}, cuts)
	require.Contains(t, said, "transactions from the future in 1 partition")

	s.now = s.now.Add(48 * time.Hour) // the end of the backup shows nothing of the jump
	s.confirm()
	until := txn.TimestampOf(beforeMistake.Add(30 * time.Minute))
	cuts, said = s.cut(Until{Time: until})
	require.Equal(t, []txn.ID{0, -1}, cuts)
	require.Contains(t, said, "restore with --clock backup")
	cuts, said = s.cut(Until{Time: until, BackupClock: true})
	require.Equal(t, []txn.ID{2, -1}, cuts)
	require.Empty(t, said)
}

func TestPlanUpToATimeWhileTheBackupsClockWasAhead(t *testing.T) {
	t.Parallel()
	s := newStory(t)
	s.add(0, "", -24*time.Hour)
	complete := s.confirm()
	s.add(1, outcomeOf(0, 1), -24*time.Hour)
	s.demandsChoice(Until{Time: txn.TimestampOf(complete)})
}
