package storage_test

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// This is TestCrashAtEverySyncPoint with trims among the steps.
func TestTrimCrashedAtEverySyncPoint(t *testing.T) {
	first := firstSeed(t)
	for seed := first; seed < first+testrun.Size[uint64](1, 5, 300); seed++ {
		d := newDriver(t, seed, &events{})
		d.trims = true
		crashWorkload(t, d)
	}
}

// trim raises the start of some replica, also while its appends are on their way. Sometimes the
// start lies past the end of the log.
func (d *driver) trim() {
	m := d.members[d.rnd.IntN(crashPartitions)]
	if m == nil {
		return
	}
	steps := d.m.now().given[m.p]
	log := after(steps)
	trim := session.Trim{Partition: m.p, Session: m.session, Replica: m.self}
	trim.Start = log.start + txn.ID(d.rnd.Int64N(int64(m.last+2-log.start)))
	var below session.Map
	for id, stamp := range log.stamps[:trim.Start] {
		below = below.Extend(stamp, txn.ID(id))
	}
	if trim.Start > m.last && d.rnd.IntN(2) == 0 {
		below = below.Extend(m.session, trim.Start)
		trim.Start += 1 + txn.ID(d.rnd.IntN(5))
		trim.Map = below
	}
	trim.Stamp = below.StampAt(trim.Start - 1)
	if d.rnd.IntN(3) == 0 {
		trim.Setting = fmt.Append(nil, "setting ", len(steps))
		trim.SegmentBytes = d.rnd.Int64N(8 << 10)
	}
	if !d.do(int(m.p), stepTrim(trim), func() error { return d.s.Trim(d.t.Context(), trim) }) {
		d.members[m.p] = nil
		return
	}
	m.commit = max(m.commit, trim.Start-1)
	if len(trim.Map) > 0 {
		m.last = trim.Start - 1
		m.stamp = trim.Stamp
	}
}

func stepTrim(m session.Trim) change {
	return change{name: fmt.Sprint("trim ", m.Start), apply: func(s *logState) {
		for s.last() < m.Start-1 {
			s.records = append(s.records, nil)
			s.stamps = append(s.stamps, m.Stamp)
		}
		s.start = m.Start
		s.committed = max(s.committed, m.Start-1)
		if len(m.Setting) > 0 {
			s.setting = string(m.Setting)
		}
	}}
}

// requireTrimmedFiles fails if a replica has files below its start, other than those of the segment
// that has the start. It also fails if a trimmed replica is in a folder of format 1.
func requireTrimmedFiles(t testing.TB, fsys *vfs.Mem, p txn.Partition, state session.Promise, name string) {
	t.Helper()
	if state.Start == 0 {
		return
	}
	require.Equal(t, 2, formatOf(t, fsys), name)
	below := map[int64]bool{}
	for _, file := range allFiles(t, fsys, fmt.Sprintf("%s/partitions/%06d", dataDir, p)) {
		digits, _, _ := strings.Cut(path.Base(file), ".")
		first, err := strconv.ParseInt(digits, 10, 64)
		require.NoError(t, err, file)
		if txn.ID(first) <= state.Start {
			below[first] = true
		}
	}
	require.LessOrEqual(t, len(below), min(1, int(state.Last-state.Start+1)), "%s: start %d, files %v", name, state.Start, below)
}

// formatOf returns the format in the header of the storage's folder.
func formatOf(t testing.TB, fsys *vfs.Mem) int {
	t.Helper()
	b, err := fsys.Bytes(dataDir + "/storage")
	require.NoError(t, err)
	return int(b[8])
}
