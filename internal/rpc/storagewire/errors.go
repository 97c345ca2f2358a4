package storagewire

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// The headers of every call to a storage.
const (
	HeaderProtocol = "waltz-protocol" // the lowest version that the caller speaks; storages of version 1 take only "1"
	HeaderCluster  = "waltz-cluster"
	HeaderStorage  = "waltz-storage"
)

// Reason says why a storage failed a call. The values are those of the contract.
type Reason int32

// The reasons. The contract explains them.
const (
	Refused       = Reason(storagepb.Reason_REASON_REFUSED)
	DiskFull      = Reason(storagepb.Reason_REASON_FULL)
	Damaged       = Reason(storagepb.Reason_REASON_DAMAGED)
	Corrupt       = Reason(storagepb.Reason_REASON_CORRUPT)
	NoReplica     = Reason(storagepb.Reason_REASON_NO_REPLICA)
	OutOfRange    = Reason(storagepb.Reason_REASON_OUT_OF_RANGE)
	WithoutData   = Reason(storagepb.Reason_REASON_WITHOUT_DATA)
	HasFailed     = Reason(storagepb.Reason_REASON_FAILED)
	Closed        = Reason(storagepb.Reason_REASON_CLOSED)
	OtherCluster  = Reason(storagepb.Reason_REASON_OTHER_CLUSTER)
	OtherName     = Reason(storagepb.Reason_REASON_OTHER_STORAGE)
	OtherProtocol = Reason(storagepb.Reason_REASON_OTHER_PROTOCOL)
	NoCluster     = Reason(storagepb.Reason_REASON_NO_CLUSTER)
	OutOfService  = Reason(storagepb.Reason_REASON_OUT_OF_SERVICE)
	Invalid       = Reason(storagepb.Reason_REASON_INVALID)
	Unimplemented = Reason(storagepb.Reason_REASON_UNIMPLEMENTED)
	Busy          = Reason(storagepb.Reason_REASON_BUSY)
	NeedsReset    = Reason(storagepb.Reason_REASON_NEEDS_RESET)
	NotCommitted  = Reason(storagepb.Reason_REASON_NOT_COMMITTED)
	OtherRecords  = Reason(storagepb.Reason_REASON_OTHER_RECORDS)
	OtherReplica  = Reason(storagepb.Reason_REASON_OTHER_INCARNATION)
	Trimmed       = Reason(storagepb.Reason_REASON_TRIMMED)
)

// storageCodes has the gRPC status code of each reason.
var storageCodes = map[Reason]codes.Code{
	Refused:       codes.FailedPrecondition,
	DiskFull:      codes.ResourceExhausted,
	Damaged:       codes.DataLoss,
	Corrupt:       codes.DataLoss,
	NoReplica:     codes.NotFound,
	OutOfRange:    codes.OutOfRange,
	WithoutData:   codes.InvalidArgument,
	HasFailed:     codes.Unavailable,
	Closed:        codes.Unavailable,
	OtherCluster:  codes.FailedPrecondition,
	OtherName:     codes.FailedPrecondition,
	OtherProtocol: codes.FailedPrecondition,
	NoCluster:     codes.FailedPrecondition,
	OutOfService:  codes.FailedPrecondition,
	Invalid:       codes.InvalidArgument,
	Unimplemented: codes.Unimplemented,
	Busy:          codes.ResourceExhausted,
	NeedsReset:    codes.FailedPrecondition,
	NotCommitted:  codes.FailedPrecondition,
	OtherRecords:  codes.DataLoss,
	OtherReplica:  codes.FailedPrecondition,
	Trimmed:       codes.OutOfRange,
}

// Damage says which records can't be read, and in which file they are.
type Damage struct {
	Partition   txn.Partition
	First, Last txn.ID
	File        string
	Offset      int64
	Reason      string
}

// Error says why a storage failed a call or an append. It can be sent over the
// network. Depending on its reason, it unwraps to a *[session.RefusedError], a
// *[session.TrimmedError], [session.ErrFull], [session.ErrBusy] or [session.ErrNoReplica], or to a
// *[record.CorruptError] for damage and corruption.
type Error struct {
	Reason  Reason
	Message string
	Refused *session.RefusedError // for Refused
	Damage  *Damage               // for Damaged and Corrupt
	Trimmed *session.TrimmedError // for Trimmed
}

// Fail returns a Error with a message.
func Fail(r Reason, format string, args ...any) *Error {
	return &Error{Reason: r, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the error that the reason stands for in this process.
func (e *Error) Unwrap() error {
	switch e.Reason {
	case Refused:
		if e.Refused != nil {
			return e.Refused
		}
	case Trimmed:
		if e.Trimmed != nil {
			return e.Trimmed
		}
		return session.ErrTrimmed
	case DiskFull:
		return session.ErrFull
	case Busy:
		return session.ErrBusy
	case NoReplica:
		return session.ErrNoReplica
	case Damaged, Corrupt:
		c := &record.CorruptError{Reason: e.Message}
		if e.Damage != nil {
			c.Offset, c.Reason = e.Damage.Offset, e.Damage.Reason
		}
		return c
	}
	return nil
}

// ReasonOf returns the reason if err is a Error or wraps one.
func ReasonOf(err error) (Reason, bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return 0, false
	}
	return e.Reason, true
}

// Status turns an error into what a storage's gRPC handler returns.
func Status(err error) error {
	if e, is := errors.AsType[*Error](err); is {
		return e.status()
	}
	return wire.Status(err)
}

func (e *Error) status() error {
	code, ok := storageCodes[e.Reason]
	if !ok {
		code = codes.Internal
	}
	return wire.WithDetail(status.New(code, e.Message), e.Proto())
}

// FromStatus turns the error of a gRPC call back into what the storage returned.
// That is a *[Error] if the storage has said why, and a context error if the
// caller's context ended. Other errors are made readable by [wire.Plain].
func FromStatus(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	for _, d := range s.Details() {
		if f, ok := d.(*storagepb.Failure); ok {
			return ErrorOf(f)
		}
	}
	switch s.Code() {
	case codes.Canceled:
		return context.Canceled
	case codes.DeadlineExceeded:
		return context.DeadlineExceeded
	}
	return wire.Plain(err)
}

// Proto returns e as a message of the contract.
func (e *Error) Proto() *storagepb.Failure {
	f := &storagepb.Failure{Reason: storagepb.Reason(e.Reason), Message: e.Message}
	if r := e.Refused; r != nil {
		f.Refused = &storagepb.Refused{
			Message: r.Message, Why: int32(r.Reason), Partition: int32(r.Partition), Session: int64(r.Session),
			Promised: int64(r.Promised), Installed: int64(r.Installed), Last: int64(r.Last), LastStamp: int64(r.LastStamp), Detail: r.Detail,
		}
	}
	if e.Damage != nil {
		f.Damage = e.Damage.Proto()
	}
	if t := e.Trimmed; t != nil {
		f.Trimmed = &storagepb.Trimmed{Partition: int32(t.Partition), LocalStart: int64(t.Start)}
	}
	return f
}

// ErrorOf returns the error in a message of the contract.
func ErrorOf(f *storagepb.Failure) *Error {
	e := &Error{Reason: Reason(f.GetReason()), Message: f.GetMessage()}
	if r := f.GetRefused(); r != nil {
		e.Refused = &session.RefusedError{
			Message: r.GetMessage(), Reason: session.Reason(r.GetWhy()), Partition: txn.Partition(r.GetPartition()), Session: txn.SessionID(r.GetSession()),
			Promised: txn.SessionID(r.GetPromised()), Installed: txn.SessionID(r.GetInstalled()), Last: txn.ID(r.GetLast()), LastStamp: txn.SessionID(r.GetLastStamp()),
			Detail: r.GetDetail(),
		}
	}
	if d := f.GetDamage(); d != nil {
		e.Damage = DamageOf(d)
	}
	if t := f.GetTrimmed(); t != nil {
		e.Trimmed = &session.TrimmedError{Partition: txn.Partition(t.GetPartition()), Start: txn.ID(t.GetLocalStart())}
	}
	return e
}

// LostRecords reports whether records are damaged. If it is false, only an index is.
func (d Damage) LostRecords() bool { return d.Last >= d.First }

// Proto returns d as a message of the contract.
func (d *Damage) Proto() *storagepb.Damage {
	return &storagepb.Damage{
		Partition: int32(d.Partition), First: int64(d.First), Last: int64(d.Last), File: d.File, Offset: d.Offset, Reason: d.Reason,
	}
}

// DamageOf returns the damage in a message of the contract.
func DamageOf(d *storagepb.Damage) *Damage {
	return &Damage{
		Partition: txn.Partition(d.GetPartition()), First: txn.ID(d.GetFirst()), Last: txn.ID(d.GetLast()),
		File: d.GetFile(), Offset: d.GetOffset(), Reason: d.GetReason(),
	}
}
