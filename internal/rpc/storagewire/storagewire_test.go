package storagewire

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/bufpool"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/storagepb"
)

func appends() *rapid.Generator[session.Append] {
	return rapid.Custom(func(t *rapid.T) session.Append {
		return session.Append{
			Partition: txn.Partition(rapid.Int32().Draw(t, "partition")), Session: txn.SessionID(rapid.Int64().Draw(t, "session")),
			Replica: replicas().Draw(t, "replica"),
			PrevID:  txn.ID(rapid.Int64().Draw(t, "prev")), PrevStamp: txn.SessionID(rapid.Int64().Draw(t, "prev stamp")),
			Committed: txn.ID(rapid.Int64().Draw(t, "committed")), Records: rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(t, "records"),
		}
	})
}

func replicas() *rapid.Generator[session.Identity] {
	return rapid.Custom(func(t *rapid.T) session.Identity {
		return session.Identity{Incarnation: session.Incarnation(rapid.Uint64().Draw(t, "incarnation")), Start: session.Start(rapid.Uint64().Draw(t, "start"))}
	})
}

func appendProto(m *session.Append) *storagepb.Append {
	return &storagepb.Append{
		Partition: int32(m.Partition), Session: int64(m.Session), Incarnation: uint64(m.Replica.Incarnation), Start: uint64(m.Replica.Start),
		PrevId: int64(m.PrevID), PrevStamp: int64(m.PrevStamp), Committed: int64(m.Committed), Frame: m.Records,
	}
}

// cut splits bytes like the network may.
func cut(t *rapid.T, b []byte) mem.BufferSlice {
	n := rapid.IntRange(0, len(b)).Draw(t, "cut")
	return mem.BufferSlice{mem.SliceBuffer(b[:n]), mem.SliceBuffer(b[n:])}
}

// The generated code decodes what this package encodes, and the other way round. It does
// not matter how the network cuts the bytes, or whether the group was used before.
func TestStorageAppendsMatchTheContract(t *testing.T) {
	used := NewGroup(bufpool.New())
	rapid.Check(t, func(t *rapid.T) {
		m := Appends{FirstSeq: rapid.Uint64().Draw(t, "seq"), Appends: rapid.SliceOfN(appends(), 0, 5).Draw(t, "appends")}
		want := &storagepb.AppendRequest{FirstSeq: m.FirstSeq}
		for i := range m.Appends {
			want.Appends = append(want.Appends, appendProto(&m.Appends[i]))
		}
		requireEncodes(t, want, &storagepb.AppendRequest{}, &m)
		b, err := proto.Marshal(want)
		require.NoError(t, err)
		require.NoError(t, wire.Codec().Unmarshal(cut(t, b), used))
		require.Equal(t, m.FirstSeq, used.FirstSeq)
		require.Len(t, used.Appends, len(m.Appends))
		for i := range m.Appends {
			require.Equal(t, m.Appends[i], used.Appends[i])
		}
	})
	used.Release()
}

func TestStorageCopyMatchesTheContract(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := appends().Draw(t, "append")
		m := Copy{Partition: a.Partition, Session: a.Session, Replica: a.Replica, PrevID: a.PrevID, PrevStamp: a.PrevStamp, Records: a.Records}
		want := &storagepb.CopyRequest{
			Partition: int32(m.Partition), Session: int64(m.Session), Incarnation: uint64(m.Replica.Incarnation), Start: uint64(m.Replica.Start),
			PrevId: int64(m.PrevID), PrevStamp: int64(m.PrevStamp), Frame: m.Records,
		}
		requireEncodes(t, want, &storagepb.CopyRequest{}, &m)
		b, err := proto.Marshal(want)
		require.NoError(t, err)
		var got Copy
		require.NoError(t, wire.Codec().Unmarshal(cut(t, b), &got))
		require.Equal(t, m, got)
	})
}

func TestStorageFrameMatchesTheContract(t *testing.T) {
	requireEncodes(t, &storagepb.ReadResponse{Frame: []byte("abc")}, &storagepb.ReadResponse{}, &Frame{Records: record.Frame("abc")})
	b, err := proto.Marshal(&storagepb.ReadResponse{Frame: []byte("abc")})
	require.NoError(t, err)
	var got Frame
	require.NoError(t, wire.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, &got))
	require.Equal(t, "abc", string(got.Records))
	require.ErrorContains(t, got.UnmarshalWire(nil), "no records")
}

func TestStorageAnswersMatchTheContract(t *testing.T) {
	var used Answers
	rapid.Check(t, func(t *rapid.T) {
		var m Answers
		want := &storagepb.AppendResponse{}
		for range rapid.IntRange(0, 4).Draw(t, "appended") {
			a := Appended{txn.Partition(rapid.Int32().Draw(t, "p")), replicas().Draw(t, "r"), txn.ID(rapid.Int64().Draw(t, "last")), rapid.Uint64().Draw(t, "seq")}
			m.Appended = append(m.Appended, a)
			want.Appended = append(want.Appended, &storagepb.Appended{
				Partition: int32(a.Partition), Incarnation: uint64(a.Replica.Incarnation), Start: uint64(a.Replica.Start), Last: int64(a.Last), Seq: a.Seq,
			})
		}
		for range rapid.IntRange(0, 3).Draw(t, "failed") {
			f := Failed{txn.Partition(rapid.Int32().Draw(t, "p")), rapid.Uint64().Draw(t, "seq"), failures().Draw(t, "failure")}
			m.Failed = append(m.Failed, f)
			want.Failed = append(want.Failed, &storagepb.Failed{Partition: int32(f.Partition), Seq: f.Seq, Failure: f.Error.Proto()})
		}
		if rapid.Bool().Draw(t, "fullness") {
			full := rapid.String().Draw(t, "full")
			m.Full, want.Fullness = &full, &storagepb.Fullness{Message: full}
		}
		requireEncodes(t, want, &storagepb.AppendResponse{}, &m)
		b, err := proto.Marshal(want)
		require.NoError(t, err)
		require.NoError(t, wire.Codec().Unmarshal(cut(t, b), &used))
		require.Equal(t, len(m.Appended)+len(m.Failed), len(used.Appended)+len(used.Failed))
		for i := range m.Appended {
			require.Equal(t, m.Appended[i], used.Appended[i])
		}
		for i := range m.Failed {
			require.Equal(t, m.Failed[i], used.Failed[i])
		}
		require.Equal(t, m.Full, used.Full)
		require.Equal(t, m.Empty(), len(b) == 0)
	})
}

func failures() *rapid.Generator[*Error] {
	return rapid.Custom(func(t *rapid.T) *Error {
		e := &Error{Reason: Reason(rapid.Int32Range(1, 21).Draw(t, "reason")), Message: rapid.String().Draw(t, "message")}
		if rapid.Bool().Draw(t, "refused") {
			e.Refused = &session.RefusedError{
				Message: "append", Reason: session.Mismatch, Partition: 3, Session: 5, Promised: 6, Installed: 5,
				Last: txn.ID(rapid.Int64().Draw(t, "last")), LastStamp: 4, Detail: rapid.String().Draw(t, "detail"),
			}
		}
		if rapid.Bool().Draw(t, "damage") {
			e.Damage = &Damage{Partition: 3, First: 4, Last: txn.ID(rapid.Int64().Draw(t, "last")), File: "f", Offset: 9, Reason: "r"}
		}
		return e
	})
}

// A status carries the whole error. On the other side, it has the types that the store
// session looks for.
func TestStorageErrorsTravel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := failures().Draw(t, "failure")
		got := FromStatus(Status(fmt.Errorf("open: %w", want)))
		require.Equal(t, want, got)
	})
	refused := &session.RefusedError{Reason: session.Fenced, Promised: 7}
	for _, test := range []struct {
		in *Error
		is func(error) bool
	}{
		{&Error{Reason: Refused, Refused: refused}, func(err error) bool { why, ok := session.Refused(err); return ok && why == session.Fenced }},
		{Fail(DiskFull, "full"), func(err error) bool { return errors.Is(err, session.ErrFull) }},
		{Fail(Busy, "busy"), func(err error) bool { return errors.Is(err, session.ErrBusy) }},
		{Fail(Corrupt, "corrupt"), record.IsCorrupt},
		{&Error{Reason: Damaged, Damage: &Damage{Offset: 9}}, record.IsCorrupt},
		{Fail(NoReplica, "none"), func(err error) bool { why, ok := ReasonOf(err); return ok && why == NoReplica }},
		{Fail(Refused, "without why"), func(err error) bool { _, ok := session.Refused(err); return !ok }},
	} {
		require.True(t, test.is(FromStatus(Status(test.in))), "%v", test.in)
	}
}

func TestOtherErrorsOfStorages(t *testing.T) {
	require.NoError(t, Status(nil))
	require.NoError(t, FromStatus(nil))
	require.ErrorIs(t, FromStatus(Status(context.Canceled)), context.Canceled)
	require.ErrorIs(t, FromStatus(Status(context.DeadlineExceeded)), context.DeadlineExceeded)
	require.Equal(t, codes.Internal, status.Code(Status(errors.New("odd"))))
	down := status.Error(codes.Unavailable, "down")
	require.Equal(t, down, Status(down))
	require.ErrorIs(t, FromStatus(down), down)
	require.EqualError(t, FromStatus(down), "down")
}

// Every reason of the contract has its own entry in storageCodes.
func TestEveryStorageReasonHasACode(t *testing.T) {
	for reason := range storagepb.Reason_name {
		if reason == 0 {
			continue
		}
		require.Contains(t, storageCodes, Reason(reason), storagepb.Reason(reason).String())
	}
}

// FuzzStorageGroup checks that no bytes from the network make the decoder panic. If it
// accepts them, the generated decoder reads the same.
func FuzzStorageGroup(f *testing.F) {
	seed, err := proto.Marshal(&storagepb.AppendRequest{FirstSeq: 3, Appends: []*storagepb.Append{
		{Partition: 1, Session: 2, Incarnation: 3, Start: 4, PrevId: -1, PrevStamp: 6, Committed: 7, Frame: []byte("frame")},
	}})
	require.NoError(f, err)
	f.Add(seed)
	f.Add(seed[:len(seed)-3])
	f.Fuzz(func(t *testing.T, b []byte) {
		g := NewGroup(bufpool.New())
		defer g.Release()
		want := &storagepb.AppendRequest{}
		if g.UnmarshalWire(mem.BufferSlice{mem.SliceBuffer(b)}) != nil || (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, want) != nil {
			return
		}
		require.Equal(t, want.GetFirstSeq(), g.FirstSeq)
		require.Len(t, g.Appends, len(want.GetAppends()))
		for i := range g.Appends {
			require.True(t, proto.Equal(want.GetAppends()[i], appendProto(&g.Appends[i])))
		}
	})
}

// FuzzStorageAnswers is FuzzStorageGroup for the answers.
func FuzzStorageAnswers(f *testing.F) {
	seed, err := proto.Marshal(&storagepb.AppendResponse{
		Appended: []*storagepb.Appended{{Partition: 1, Incarnation: 2, Start: 3, Last: -1, Seq: 4}},
		Failed:   []*storagepb.Failed{{Partition: 1, Seq: 5, Failure: &storagepb.Failure{Reason: 1, Refused: &storagepb.Refused{Why: 2}}}},
		Fullness: &storagepb.Fullness{Message: "full"},
	})
	require.NoError(f, err)
	f.Add(seed)
	f.Add(seed[:len(seed)-3])
	f.Fuzz(func(t *testing.T, b []byte) {
		var a Answers
		want := &storagepb.AppendResponse{}
		if a.UnmarshalWire(mem.BufferSlice{mem.SliceBuffer(b)}) != nil || proto.Unmarshal(b, want) != nil {
			return
		}
		require.Len(t, a.Appended, len(want.GetAppended()))
		require.Len(t, a.Failed, len(want.GetFailed()))
		for i, got := range a.Appended {
			w := want.GetAppended()[i]
			require.Equal(t, [3]int64{int64(w.GetPartition()), w.GetLast(), int64(w.GetSeq())}, [3]int64{int64(got.Partition), int64(got.Last), int64(got.Seq)})
		}
	})
}

func requireEncodes(t require.TestingT, want, got proto.Message, m wire.Marshaler) {
	b, err := m.MarshalWire()
	require.NoError(t, err)
	require.NoError(t, proto.Unmarshal(b.Materialize(), got))
	require.True(t, proto.Equal(want, got), "%v\n%v", want, got)
}
