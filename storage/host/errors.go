package host

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/storage"
)

// sentinels lists the errors that are sent as a reason and a message. Errors about damage,
// corruption, refusals and trimmed records have more data. See failure.
var sentinels = [...]struct {
	err    error
	reason storagewire.Reason
}{
	{storage.ErrFull, storagewire.DiskFull},
	{storage.ErrNoReplica, storagewire.NoReplica},
	{storage.ErrOutOfRange, storagewire.OutOfRange},
	{storage.ErrWithoutData, storagewire.WithoutData},
	{storage.ErrFailed, storagewire.HasFailed},
	{storage.ErrClosed, storagewire.Closed},
	{storage.ErrOtherCluster, storagewire.OtherCluster},
	{session.ErrBusy, storagewire.Busy},
	{storage.ErrOutOfService, storagewire.OutOfService},
	{storage.ErrNeedsReset, storagewire.NeedsReset},
	{storage.ErrNotCommitted, storagewire.NotCommitted},
	{storage.ErrOtherRecords, storagewire.OtherRecords},
	{storage.ErrOtherIncarnation, storagewire.OtherReplica},
	{errors.ErrUnsupported, storagewire.Unimplemented},
}

// failure returns the form in which an error is sent to the caller, or nil if the
// protocol has no reason for this error.
func failure(err error) *storagewire.Error {
	if e, ok := errors.AsType[*storagewire.Error](err); ok {
		return e
	}
	if r, ok := errors.AsType[*session.RefusedError](err); ok {
		return &storagewire.Error{Reason: storagewire.Refused, Message: err.Error(), Refused: r}
	}
	if t, ok := errors.AsType[*session.TrimmedError](err); ok {
		return &storagewire.Error{Reason: storagewire.Trimmed, Message: err.Error(), Trimmed: t}
	}
	if d, ok := errors.AsType[*storage.DamagedError](err); ok {
		return &storagewire.Error{Reason: storagewire.Damaged, Message: err.Error(), Damage: damageOf(d)}
	}
	if c, ok := errors.AsType[*record.CorruptError](err); ok {
		return &storagewire.Error{Reason: storagewire.Corrupt, Message: err.Error(), Damage: &storagewire.Damage{Offset: c.Offset, Reason: c.Reason}}
	}
	for _, s := range sentinels {
		if errors.Is(err, s.err) {
			return storagewire.Fail(s.reason, "%s", err)
		}
	}
	return nil
}

func damageOf(d *storage.DamagedError) *storagewire.Damage {
	return &storagewire.Damage{Partition: d.Partition, First: d.First, Last: d.Last, File: d.File, Offset: d.Offset, Reason: d.Reason}
}

// status converts an error to the error that a gRPC handler returns.
func status(err error) error {
	if err == nil {
		return nil
	}
	if f := failure(err); f != nil {
		return storagewire.Status(f)
	}
	return storagewire.Status(err)
}

// failed converts the error of an append to the error in its answer. Unlike failure, it
// never returns nil.
func failed(err error) *storagewire.Error {
	if f := failure(err); f != nil {
		return f
	}
	if errors.Is(err, context.Canceled) {
		return failure(storage.ErrClosed)
	}
	return storagewire.Fail(storagewire.HasFailed, "%s", err)
}
