package storagetest

import (
	"bytes"
	"cmp"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

func (m *model) reopen() {
	m.open(session.Open{Partition: m.Partition, Session: m.Promised + pick[txn.SessionID](m, -1, 0, 5, 5), After: about(m, m.Promised)})
}

func (m *model) open(message session.Open) {
	_, want := m.CheckOpen(message)
	got, err := m.s.Open(m.t.Context(), message)
	if !m.accepted(want, err) {
		return
	}
	m.ApplyPromise(message.Session)
	m.Self.Incarnation = cmp.Or(m.Self.Incarnation, got.Replica.Incarnation)
	m.Self.Start = cmp.Or(m.Self.Start, got.Replica.Start)
	promise := m.Promise()
	if len(promise.Map) == 0 && len(got.Map) == 0 {
		promise.Map = got.Map
	}
	require.Equal(m.t, promise, got)
}

func (m *model) truncate() {
	message := session.Truncate{Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity(), Last: about(m, m.between(m.Committed, m.Last))}
	_, want := m.CheckTruncate(message)
	if m.accepted(want, m.s.Truncate(m.t.Context(), message)) {
		m.ApplyTruncate(message.Last)
		m.records = m.records[:m.Last+1]
	}
}

func (m *model) install() {
	message := session.Install{Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity(), Last: about(m, m.Last)}
	_, want := m.CheckInstall(message)
	if m.accepted(want, m.s.Install(m.t.Context(), message)) {
		m.ApplyInstall(message.Session)
	}
}

func (m *model) trim() {
	start := pick(m, m.between(0, m.Last+1), m.between(m.Start, m.Last+1), m.Start+1, m.Last+1, m.Last+4)
	message := session.Trim{Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity(), Start: start, Stamp: m.Map.StampAt(start - 1)}
	if start > m.Last+1 {
		message.Map = m.Map.Clone().Extend(m.Promised, m.Last+1)
		message.Stamp = about(m, m.Promised)
	}
	_, want := m.CheckTrim(&message)
	if m.accepted(want, m.s.Trim(m.t.Context(), message)) {
		m.ApplyTrim(start, message.Map)
		m.records = append(m.records, make([]record.Frame, int(m.Last)+1-len(m.records))...)
	}
}

func (m *model) copy() {
	f, span := m.frame(max(m.LastStamp, 1))
	message := session.Copy{
		Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity(),
		PrevID: span.First - 1, PrevStamp: about(m, m.LastStamp), Records: f,
	}
	for range pick(m, 1, 1, 2) {
		write, want := m.CheckCopy(&message, span)
		if m.accepted(want, m.s.Copy(m.t.Context(), message)) && write {
			m.add(f, span)
		}
	}
}

// append sends several messages before it waits for their answers.
func (m *model) append() {
	type answer struct {
		session.Appended
		err error
	}
	answers := make(chan answer, 8)
	done := func(a session.Appended, err error) { answers <- answer{a, err} }
	var lasts []txn.ID
	for range pick(m, 1, 4) {
		f, span := m.frame(m.Promised)
		message := session.Append{
			Partition: m.Partition, Session: about(m, m.Promised), Replica: m.identity(),
			PrevID: span.First - 1, PrevStamp: about(m, m.LastStamp), Committed: m.between(txn.None, span.Last+1),
		}
		rec, _, _ := record.Decode(f)
		message.Records = pick(m, f[:len(f)-1], record.AppendWithoutData(nil, &rec), nil)
		require.Error(m.t, m.s.TryAppend(message, done))
		message.Records = f
		for range pick(m, 1, 1, 2) {
			write, want := m.CheckAppend(&message, span)
			if m.accepted(want, m.s.TryAppend(message, done)) {
				lasts = append(lasts, span.Last)
			}
			if write {
				m.add(f, span)
				m.ApplyCommitted(message.Committed)
			}
		}
	}
	for _, last := range lasts {
		a := <-answers
		require.NoError(m.t, a.err)
		require.Equal(m.t, m.Self, a.Replica)
		require.True(m.t, last <= a.Last && a.Last <= m.Last, "the answer for %d is %d", last, a.Last)
	}
}

// frame returns records that usually continue the log. Their stamps may grow up to the promised session.
func (m *model) frame(stamp txn.SessionID) (f record.Frame, _ record.Span) {
	first := max(about(m, m.Last+1), 0)
	for i := range pick[txn.ID](m, 1, 3, 12) {
		m.now += pick[txn.Timestamp](m, 0, 1, 3)
		stamp = min(max(stamp, about(m, stamp)), m.Promised)
		data := bytes.Repeat([]byte{byte(m.rand.Int())}, pick(m, 1, 1, 20, 20, 300, 300, 3000, 7936, 9000))
		rec := record.Record{Partition: m.Partition, ID: first + i, Stamp: stamp, Time: m.now, Key: pick(m, nil, []byte("key")), Data: data}
		f = record.Append(f, &rec, nil)
	}
	span, err := f.Check()
	require.NoError(m.t, err)
	return f, span
}

func (m *model) add(f record.Frame, span record.Span) {
	m.ApplyRecords(f, span)
	for ; len(f) > 0; f = f[f.TrustedLen():] {
		m.records = append(m.records, f[:f.TrustedLen()])
	}
}
