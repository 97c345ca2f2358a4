package appliertest

import (
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
)

// rowsOf returns how many rows name a log.
func (s *suite[Tx, S]) rowsOf(logID string) int64 {
	return s.count("SELECT count(*) FROM waltz_high_water_marks WHERE log_id = '" + logID + "'")
}

// restored: the view is at the transactions 4 and 2 when its log is restored.
func (s *suite[Tx, S]) restored() {
	i := s.open(s.options()).start()
	i.wait(0, s.post(0, 5))
	i.wait(1, s.post(1, 3))
	i.stop()
	s.post(0, 3)
	old := s.log
	refused := func(want error, text string) {
		_, err := applier.Open(s.Context(), s.log, s.connect(), s.options(), s.handlers()...)
		require.ErrorIs(s, err, want)
		require.ErrorContains(s, err, text)
	}

	const ahead = `ahead of the restored log: partition 1 is at transaction 2 of log "log-1"`
	s.log = old.Restore("short", 7, 1)
	refused(applier.ErrDiverged, ahead)
	s.post(1, 5)
	s.log = s.log.Restore("grown", 7, 6)
	refused(applier.ErrDiverged, ahead)

	s.log = NewLog("log-1", 2) // the old log had lost its end before the backup
	s.post(0, 5)
	s.log.LoseEnd(1, 0)
	s.post(1, 3)
	s.log = s.log.Restore("forked", 4, 2)
	refused(applier.ErrDiverged, "transaction 2 of the log is another one now")
	require.Equal(s, int64(2), s.rowsOf("log-1"), "nothing was written")

	s.log = old.Restore("log-2", 6, 2).Restore("log-3", 5, 2)
	s.post(1, 4)
	i = s.open(s.options()).start()
	i.reach()
	i.stop()
	s.exact()
	require.Equal(s, int64(2), s.rowsOf("log-3"))
	s.log = old
	refused(applier.ErrOtherLog, `was made from log "log-3"`)
}

// leftBehind: the old log still runs, and an instance still follows it.
func (s *suite[Tx, S]) leftBehind() {
	for version, mode := range []applier.Mode{applier.ModeRace, applier.ModeLease} {
		o := s.options()
		o.Mode = mode
		stale := s.open(o).start()
		last := s.post(0, 5)
		stale.wait(0, last)
		old := s.log
		restored := old.Restore([]string{"log-2", "log-3"}[version], last, -1)
		s.log = restored
		s.open(o)
		s.log = old
		s.post(0, 2)
		require.ErrorIs(s, stale.stopped(), applier.ErrOtherLog)
		require.Equal(s, last, s.mark(0))
		s.log = restored
		s.exact()
	}
}
