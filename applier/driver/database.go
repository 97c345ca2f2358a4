package driver

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Database is one SQL database that has Waltz's own tables. Handlers write with a Tx, and
// snapshots are read with an S. All methods may be called concurrently, but Apply only for
// different partitions. If a context ends, methods return its error like any other.
type Database[Tx, S any] interface {
	Marks

	// Apply does one step in one SQL transaction, in this order:
	//
	//   - If the row still has the mark Old, OldStamp and Epoch, and the open letters are the
	//     Expected ones, set the mark to New. This is the compare-and-set.
	//   - Call Work with a handle on the transaction.
	//   - Store the keys.
	//   - Store the letters, and add them to the row's number of open letters.
	//   - If Lease is above 0, extend the lease. It begins here, at the end: nobody can take
	//     it before, because the row is locked.
	//   - COMMIT.
	//
	// If Apply returns nil, the step is durable, provided that the database's settings
	// guarantee that. Otherwise it returns one of these errors:
	//
	//   - [ErrLost]: the compare-and-set matched nothing, or another instance kept the row
	//     locked for longer than a statement waits. Work was not called, or its effects are
	//     gone.
	//   - An error of class ClassUnknown: COMMIT was sent, and its outcome is not known.
	//   - Any other error: nothing of the step is in the database.
	//
	// A step with Retried applies letters and does not move the mark. It compares only
	// the epoch and the Expected letters, raises the epoch by one, and leaves mark, owner,
	// lease and release as they are. Before it calls Work, it deletes these letters. If one of them is missing, or
	// is neither held nor asked for, it returns [ErrLost]. So the step succeeds even while
	// another instance moves the mark, and steps of instances with an old list of the
	// letters fail.
	//
	// Several steps may share one SQL transaction, if an error of one does not affect the
	// others. If a database sends statements before it has the answers to the earlier ones,
	// it must wait for the answer to the compare-and-set before it sends COMMIT.
	Apply(ctx context.Context, s *Step[Tx]) error

	// Aside calls work in an SQL transaction that is no step, and moves no mark. Without keep, it is always rolled
	// back, and waits only briefly for locks.
	Aside(ctx context.Context, keep bool, work func(context.Context, Tx) error) error

	// Snapshot calls read once, with a handle on one consistent, read-only state. at
	// describes the row in this state. If key is not "", at.Done is the transaction that
	// had this key. The handle can't be used after read has returned. Snapshot returns
	// read's error unchanged, or else [txcontext.ErrSchemaChanged] if the state is too old
	// for a table that read has used. In a transaction context, it may also return the error
	// of a query that read has ignored.
	Snapshot(ctx context.Context, r Ref, key string, read func(ctx context.Context, s S, at txcontext.State) error) error
}

// Marks has the methods of a [Database] that don't depend on the types of its handles.
type Marks interface {
	Letters

	// Load returns the rows of a view, by partition. Before that it inserts the rows
	// that are missing, with mark -1 and epoch 0, in one SQL transaction that is
	// durable on return. If a row of the view names another log, Load inserts nothing
	// and returns the rows as they are. Instances may call it at the same time.
	//
	// set is in ascending order, or nil for all partitions. If the view has no rows, Load records that it has only
	// those partitions. From then on, it returns only their rows, whatever it is asked for. Of instances that call
	// it at the same time, one decides about all partitions.
	Load(ctx context.Context, v Identity, partitions int, set []waltz.Partition) ([]Row, error)

	// Move stores another LogID in the rows of a view and raises their epochs, in one SQL
	// transaction that is durable on return. If a row no longer has the given LogID, mark and
	// stamp, Move changes nothing and returns [ErrLost].
	Move(ctx context.Context, rows []Row, logID string) error

	// Read returns one row as it is now.
	Read(ctx context.Context, r Ref) (Row, error)

	// ReadView returns the rows of a view, by partition, with one query. known is an earlier result, or nil. If
	// nothing but dead letters can have changed since then, ReadView may return it.
	ReadView(ctx context.Context, v Identity, known []Row) ([]Row, error)

	// EachKey calls each with every idempotency key of a partition, in one state whose mark is at least the
	// given one. If the mark is lower, it does not call each, and returns [ErrLost].
	EachKey(ctx context.Context, r Ref, mark waltz.ID, each func(key string)) error

	// Acquire takes or extends the lease of a row for owner. It does so if no other
	// instance has the lease, or if the other one's lease has run out by the
	// database's clock. In the second case it raises the epoch, so that steps of the
	// other instance fail. Acquire returns the new state of the row, and whether owner
	// has the lease.
	//
	// A lease that ends much later than d from now also counts as run out, because it
	// was taken while the clock was wrong. An instance that is applying a batch has
	// locked the row, and keeps its lease.
	Acquire(ctx context.Context, r Ref, owner string, d time.Duration) (Row, bool, error)

	// Note stores a state and an error code in the row, if the epoch is still the
	// same. They are for people who look at the database.
	Note(ctx context.Context, r Ref, epoch int64, state, code string) error

	// DeadSince counts the dead letters of a view that are new: those with one
	// attempt that failed at most d ago, by the database's clock. It counts all
	// partitions. Held letters have no attempt, and letters whose retry has failed
	// have more than one, so they don't count.
	DeadSince(ctx context.Context, v Identity, d time.Duration) (int, error)

	// Fault returns the class and the description of an error that a method or a handle
	// has returned. It returns false if the error does not come from the database.
	Fault(err error) (Fault, bool)

	// Failed records that a letter could not be applied. The letter must be held or asked
	// for, otherwise nothing changes. It becomes dead, with the given Class, Code, Text
	// and Instance, one more attempt, and the database's time.
	//
	// In the same SQL transaction, Failed first compares the row's epoch. If the epoch has
	// changed, it returns [ErrLost], because somebody may have asked for another retry.
	Failed(ctx context.Context, r Ref, epoch int64, l Letter) error

	// LoadingDump reports whether a dump seems to be replacing the table of the marks, or to have just replaced it.
	// Meanwhile, the tables and the marks are of different times. It may compare with what earlier calls have seen,
	// so the applier calls it at its start and every few seconds. A running applier believes it only if a mark has
	// gone back, or a table or row is missing.
	LoadingDump(ctx context.Context) (bool, error)

	// Invalidate records that a view's tables don't match its marks. It sets Damaged and Code in a row, and raises
	// its epoch. With all, it does so in the rows of all other views, too. It fails if the row is missing.
	Invalidate(ctx context.Context, r Ref, code string, all bool) error

	// LogHas reports whether the database also stores the view's log, with the last transaction of a row. If it stores
	// the log, Apply returns [ErrLost] unless that log has [Change.Seen] in the step's own SQL transaction. So the
	// view is never ahead of the log, in any state to which the database can go back.
	LogHas(ctx context.Context, row Row) (bool, error)

	// Pool returns connections for other work than steps and snapshots.
	Pool() (*sql.DB, sqldialect.Dialect)
	// ReadState calls read outside of an SQL transaction.
	ReadState(ctx context.Context, read func(viewstate.Store) error) error
	// EditState calls edit in an SQL transaction, and again if that has to be repeated.
	EditState(ctx context.Context, edit func(viewstate.Store) error) error
	// SkipStatement returns the value for [Change.Bookkeeping] that stores facts.
	SkipStatement(v viewstate.View, facts viewstate.KindFacts) string

	// StartHeartbeat writes heartbeats until stop is called. It adds the database to o.
	StartHeartbeat(o heartbeat.Options) (stop func(reason error))
}

// Identity identifies a view and its log.
type Identity struct {
	Name    string
	Version int
	LogID   string
}

// Ref identifies a row. Number is its primary key. A database that has lost the row may give its
// number to another view, so statements compare the name, version and partition, too.
type Ref struct {
	Identity
	Number    int64
	Partition waltz.Partition
}

// Row is the state of one partition of a view in its database.
type Row struct {
	Ref                       // LogID is the one in the row
	HighWaterMark waltz.ID    // the view has exactly the transactions up to it, except for open letters
	Stamp         waltz.Stamp // stamp of the transaction at HighWaterMark, or 0 if it is not known
	// Damaged means that a step was committed before its end (see
	// [ErrImplicitCommit]), or that Invalidate was called. For such a row, Apply returns [ErrLost].
	Damaged   bool
	Epoch     int64    // raised to stop instances with an old state
	Owner     string   // instance that applied last or has the lease
	Open      int      // number of letters that are dead, asked for or held
	Held      int      // number of those that are held
	FirstOpen waltz.ID // the first open letter, or -1 if there is none
	Skipped   int64    // number of transactions that applier.PolicySkip has ever left out
	Release   string   // Options.Release of the instance that applied last
	Code      string   // code of the error that has stopped the partition, or ""
	// Digest identifies the open letters. It is 0 if there are none.
	Digest int64
	// Holes is the number of open letters with [CodeHole]. HolesAhead of them lie above the mark.
	Holes, HolesAhead int
}

// Step is one SQL transaction that moves a mark and stores everything that belongs to it.
type Step[Tx any] struct {
	Change
	Work func(ctx context.Context, tx Tx) error
}

// Change is all that a [Step] does beside its Work.
type Change struct {
	Ref
	Old, New     waltz.ID
	Stamp        waltz.Stamp // stamp of the transaction at New, or 0 if it is not known
	Epoch        int64
	Owner        string
	Lease        time.Duration // 0: none
	Transactions int           // number of transactions with effects
	Skipped      int           // number of transactions that applier.PolicySkip leaves out
	Release      string        // to be stored in the row
	Keys         []Key         // in ascending order of their IDs; the first transaction of a key counts
	Letters      []Letter      // letters to insert, in ascending order; all are open
	Retried      []waltz.ID    // letters that Work applies, in ascending order; nil in a step that moves the mark
	Reached      func(Stage)   // called at each stage; may be nil
	Expected     Expectation
	// OldStamp is the stamp that the row must have with the mark Old, or 0 for any.
	OldStamp waltz.Stamp
	// Seen is New or a later transaction of the same history, for [Marks.LogHas]. SeenStamp is its stamp,
	// or 0 if it is not known.
	Seen      waltz.ID
	SeenStamp waltz.Stamp
	// Bookkeeping is a statement without arguments that belongs to the step, or "".
	Bookkeeping string
	// Passed is added to the partition's [viewstate.Counted], unless it is 0. That must cost no round trip.
	Passed int64
	// Decisive says that the step's error decides what becomes of a transaction. So a handler must get the
	// error of its statement from the call that it expects it from, because it may classify it.
	Decisive bool
}

// Expectation says which letters a step expects to be open.
type Expectation struct {
	// Compare is false if the step does not depend on the letters.
	Compare bool
	// Digest identifies the open letters up to the transaction Through, as [Row.Digest] does for all.
	Digest  int64
	Through waltz.ID
}

// Key is an idempotency key and the first transaction that has it.
type Key struct {
	Key string
	ID  waltz.ID
}

// Stage is a point in a step. Tests kill the process there.
type Stage int

// The stages, in order. StageStatement comes after each statement of a handler.
const (
	StageMarked Stage = iota // after the compare-and-set
	StageStatement
	StageWorked    // before COMMIT
	StageCommitted // after COMMIT, before Apply returns
)

// Feed delivers transactions, as [waltz.Subscription] does.
type Feed interface {
	Next(ctx context.Context, max int) (waltz.Batch, error)
	Close() error
}
