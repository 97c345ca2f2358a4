package session

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Incarnation identifies a replica. It is a random number that is drawn when the replica is
// created on its disk. So after a disk was wiped, the replica has another incarnation. It
// is never 0.
type Incarnation uint64

// Start identifies one start of a storage process. It is a random number. Answers from
// before a restart never count (rule 3).
type Start uint64

// Identity identifies a replica and the start of its process. A replica answers [Open] with
// it, and all later messages must carry the same value.
type Identity struct {
	Incarnation Incarnation
	Start       Start
}

// StampStart is one entry of a [Map]. The records from First on have this stamp, up to the
// First of the next entry.
type StampStart struct {
	Stamp txn.SessionID
	First txn.ID
}

// Open asks a replica to promise a session. The replica then refuses all lower sessions.
type Open struct {
	Partition txn.Partition
	Session   txn.SessionID
	After     txn.SessionID // refused if the replica has promised another session than this one; 0 skips the check
}

// Promise answers Open with the replica's state. Everything in it is synced.
type Promise struct {
	Replica   Identity
	Promised  txn.SessionID
	Installed txn.SessionID
	Last      txn.ID // last record of the log
	Committed txn.ID // everything up to here is committed, perhaps more
	Map       []StampStart
	Start     txn.ID // first record that the replica has; the map still begins at 0
}

// Truncate asks a replica to drop all records above Last. The replica must have promised
// the session and not installed it yet. It refuses to drop records that it knows to be
// committed.
type Truncate struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
	Last      txn.ID
}

// Copy brings records that a replica lacks before it installs the session. The records keep
// their stamps. PrevID and PrevStamp name the record before them.
type Copy struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
	PrevID    txn.ID
	PrevStamp txn.SessionID
	Records   record.Frame
}

// Install tells a replica that its log is now that of the session, so that it can take
// appends. The replica refuses if its log does not end at Last.
type Install struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
	Last      txn.ID
}

// Confirm asks a replica that has installed the session whether it has promised a higher
// one since. If a majority of the members has not, no other session had opened when they
// were asked. So the server knew everything that was committed at that time. This is the
// read index of Raft (Ongaro and Ousterhout 2014, §8). Nothing is written.
type Confirm struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
}

// Ask returns the message that asks a replica what it has promised. It is a Confirm of
// session 0, which every replica refuses. The refusal has the replica's state; see
// [Answer].
func Ask(p txn.Partition) Confirm { return Confirm{Partition: p} }

// Answer turns the error that a storage returned for [Ask] into an event for the [Leader].
// It returns an error if the storage gave no usable answer.
func Answer(storage string, err error) (Told, error) {
	r, ok := errors.AsType[*RefusedError](err)
	switch {
	case ok:
		return Told{Storage: storage, Promised: r.Promised, Installed: r.Installed, Stamp: r.LastStamp}, nil
	case errors.Is(err, ErrNoReplica):
		return Told{Storage: storage}, nil
	case err == nil:
		err = fmt.Errorf("storage %s has confirmed session 0, which never exists", storage)
	}
	return Told{}, err
}

// Append brings new records of an open session. A replica takes them only if it has
// installed the session, has promised no higher one, and its last record has PrevID and
// PrevStamp.
type Append struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
	PrevID    txn.ID
	PrevStamp txn.SessionID
	Committed txn.ID
	Records   record.Frame
}

// Appended answers an Append: the replica has synced everything up to Last. One answer can
// stand for several appends.
type Appended struct {
	Replica Identity
	Last    txn.ID
}
