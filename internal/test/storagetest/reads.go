package storagetest

import (
	"slices"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

func (m *model) confirm() {
	message := pick(m, session.Ask(m.Partition), session.Confirm{Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity()})
	m.accepted(m.CheckConfirm(message), m.s.Confirm(m.t.Context(), message))
}

func (m *model) read() {
	first := m.between(m.Start-1, m.Last+1)
	last := m.between(first, m.Last+2)
	bytesMax := pick(m, 1, 500, 20_000, 1<<20)
	withData := pick(m, true, false)
	read := m.s.ReadWithoutData
	if withData {
		read = m.s.Read
	}
	got, err := read(m.t.Context(), m.Partition, first, last, bytesMax)
	switch {
	case first < 0 || first > m.Last:
		require.Error(m.t, err)
		require.False(m.t, record.IsCorrupt(err), err)
		return
	case first < m.Start:
		var trimmed *session.TrimmedError
		require.ErrorAs(m.t, err, &trimmed)
		require.Equal(m.t, m.Start, trimmed.Start)
		return
	}
	require.NoError(m.t, err)
	span, err := got.Check()
	require.NoError(m.t, err)
	require.LessOrEqual(m.t, span.Last, min(last, m.Last))
	require.True(m.t, span.Records == 1 || len(got) <= bytesMax, "%d bytes instead of %d", len(got), bytesMax)
	want := m.join(first, span.Last)
	if !withData {
		var short record.Frame
		for rec := range want.Trusted() {
			short = record.AppendWithoutData(short, &rec)
		}
		want = short
	}
	require.True(m.t, slices.Equal(want, got), "records %d to %d differ", first, span.Last)
}

func (m *model) join(first, last txn.ID) record.Frame {
	return slices.Concat(m.records[first : last+1]...)
}

func (m *model) at() {
	t := m.now + 2 - txn.Timestamp(m.between(0, 2*(m.Last+2-m.Start)))
	want := m.Start
	for rec := range m.join(m.Start, m.Last).Trusted() {
		if rec.Time < t {
			want++
		}
	}
	got, err := m.s.At(m.t.Context(), m.Partition, t)
	require.NoError(m.t, err)
	require.Equal(m.t, want, got)
}

func (m *model) suffix() {
	const slack = 64 << 10 // it is an estimate by whole frames
	all := len(m.join(m.Start, m.Last))
	bytes := m.rand.IntN(all + 1000)
	got, err := m.s.Suffix(m.t.Context(), m.Partition, int64(bytes))
	require.NoError(m.t, err)
	require.GreaterOrEqual(m.t, got, m.Start)
	size := len(m.join(got, m.Last))
	require.InDelta(m.t, min(bytes, all), size, slack)
}

func (m *model) sum() {
	first := m.between(m.Start, m.Last+1)
	got, err := m.s.Sum(m.t.Context(), m.Partition, first, m.Last)
	require.NoError(m.t, err)
	require.Equal(m.t, xxh3.Hash128(m.join(first, m.Last)).Bytes(), got)
}
