package applier

import (
	"cmp"
	"context"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Stop is an earlier name of [PolicyStop].
//
// Deprecated: Use [PolicyStop].
const Stop = PolicyStop

// DeadLetter is an earlier name of [PolicyDeadLetter].
//
// Deprecated: Use [PolicyDeadLetter].
const DeadLetter = PolicyDeadLetter

// QuarantineKey is an earlier name of [PolicyQuarantineKey].
//
// Deprecated: Use [PolicyQuarantineKey].
const QuarantineKey = PolicyQuarantineKey

// Skip is an earlier name of [PolicySkip].
//
// Deprecated: Use [PolicySkip].
const Skip = PolicySkip

// HA is an earlier name of [Mode].
//
// Deprecated: Use [Mode].
type HA = Mode

// Race is an earlier name of [ModeRace].
//
// Deprecated: Use [ModeRace].
const Race = ModeRace

// Lease is an earlier name of [ModeLease].
//
// Deprecated: Use [ModeLease].
const Lease = ModeLease

// ErrLost is an earlier name of [driver.ErrLost].
//
// Deprecated: Use [driver.ErrLost].
var ErrLost = driver.ErrLost

// Feed is an earlier name of [driver.Feed].
//
// Deprecated: Use [driver.Feed].
type Feed = driver.Feed

// Identity is an earlier name of [driver.Identity].
//
// Deprecated: Use [driver.Identity].
type Identity = driver.Identity

// Key is an earlier name of [driver.Key].
//
// Deprecated: Use [driver.Key].
type Key = driver.Key

// Letters is an earlier name of [driver.Letters].
//
// Deprecated: Use [driver.Letters].
type Letters = driver.Letters

// LetterState is an earlier name of [driver.LetterState].
//
// Deprecated: Use [driver.LetterState].
type LetterState = driver.LetterState

// Ref is an earlier name of [driver.Ref].
//
// Deprecated: Use [driver.Ref].
type Ref = driver.Ref

// Row is an earlier name of [driver.Row].
//
// Deprecated: Use [driver.Row].
type Row = driver.Row

// Stage is an earlier name of [driver.Stage].
//
// Deprecated: Use [driver.Stage].
type Stage = driver.Stage

// StageMarked is an earlier name of [driver.StageMarked].
//
// Deprecated: Use [driver.StageMarked].
const StageMarked = driver.StageMarked

// StageStatement is an earlier name of [driver.StageStatement].
//
// Deprecated: Use [driver.StageStatement].
const StageStatement = driver.StageStatement

// StageWorked is an earlier name of [driver.StageWorked].
//
// Deprecated: Use [driver.StageWorked].
const StageWorked = driver.StageWorked

// StageCommitted is an earlier name of [driver.StageCommitted].
//
// Deprecated: Use [driver.StageCommitted].
const StageCommitted = driver.StageCommitted

// Database is an earlier name of [driver.Database].
//
// Deprecated: Use [driver.Database].
type Database[Tx, S any] = driver.Database[Tx, S]

// Step is an earlier name of [driver.Step].
//
// Deprecated: Use [driver.Step].
type Step[Tx any] = driver.Step[Tx]

// KeyedDatabase is no longer used by the applier.
//
// Deprecated: The method Snapshot of [driver.Database] takes the key.
type KeyedDatabase[S any] interface {
	SnapshotFor(ctx context.Context, r Ref, key string, read func(ctx context.Context, s S, mark waltz.ID) error) error
}

// SnapshotFor is like Snapshot, but read gets only the high-water mark.
//
// Deprecated: Use [Applier.Snapshot].
func (a *Applier[Tx, S]) SnapshotFor(ctx context.Context, p waltz.Partition, key string, read func(ctx context.Context, s S, mark waltz.ID) error) error {
	return a.Snapshot(ctx, p, key, func(ctx context.Context, s S, at txcontext.State) error { return read(ctx, s, at.Mark) })
}

// takeDeprecated copies the deprecated options to those that replace them, unless these are set.
func (o *Options) takeDeprecated() {
	o.Mode, o.Release = cmp.Or(o.Mode, o.HA), cmp.Or(o.Release, o.Meaning)
}
