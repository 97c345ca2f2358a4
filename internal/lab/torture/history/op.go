package history

import (
	"bytes"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Pending is the return time of a call that has no answer, because the caller was killed
// or gave up waiting.
const Pending = math.MaxInt64

// Outcome is how an append ended for its caller (I8).
type Outcome string

// The outcomes of an append.
const (
	Unknown   Outcome = ""          // the caller got no answer
	Committed Outcome = "committed" // Op.ID is the ID of the transaction
	Conflict  Outcome = "conflict"  // Op.ID is the transaction that caused the conflict
	Stale     Outcome = "stale"     // Op.ID is the floor
	Refused   Outcome = "refused"   // not committed, for a reason that was not recorded
)

// Op is one attempt to append, as its caller saw it.
type Op struct {
	Client    string // name of the caller, for messages
	Name      string // unique in the history; it is the first line of Data
	Partition txn.Partition
	Header    txn.Header
	Data      []byte
	Key       string // business key, or ""; it acts like a write lock
	Locks     []txn.Lock
	After     []After `json:",omitempty"`
	Mark      txn.ID  // client high-water mark
	Invoked   int64   // time when the call began
	Returned  int64   // time when the call ended, or Pending
	Outcome   Outcome
	ID        txn.ID // see Outcome
}

// Entry is one transaction that was read from the log.
type Entry struct {
	ID      txn.ID
	Header  txn.Header
	Time    txn.Timestamp
	Key     string
	Data    []byte
	Skipped bool // the feed left the data out, because the subscriber did not want it
}

// Feed is everything that one subscriber of a partition got.
type Feed struct {
	Client        string
	Partition     txn.Partition
	Mark          txn.ID       // high-water mark at the start
	Headers       []txn.Header // headers whose data it wanted; nil for all
	Entries       []Entry      // in the order of their arrival; skipped ones may be missing
	HighWaterMark txn.ID       // high-water mark at the end
}

// Look is one call that asked for a partition's high-water mark, with its answer.
type Look struct {
	Client    string
	Partition txn.Partition
	Invoked   int64
	Returned  int64
	Mark      txn.ID
}

// History is everything that the callers of a log saw.
type History struct {
	Ops   []Op
	Feeds []Feed
	Looks []Look
	Logs  map[txn.Partition][]Entry // all transactions of each partition, read after all calls had ended
	// WindowMin is the least number of last transactions whose locks the server must
	// remember. So a floor in an answer of stale must be at least that far from the end
	// of the log.
	WindowMin int
}

// NameOf returns the name of the op that wrote data. It is the first line of the data.
func NameOf(data []byte) string {
	name, _, _ := bytes.Cut(data, []byte("\n"))
	return string(name)
}

// lock is a lock of the application, or a business key.
type lock struct {
	hash txn.LockHash
	key  string
}

// checks returns the locks that o took for read or write and that have no base, and marks
// those that it took for write or append.
func (o *Op) checks() []lock { return slices.DeleteFunc(o.locks(txn.LockMode.Checks), o.rests) }
func (o *Op) marks() []lock  { return o.locks(txn.LockMode.Marks) }

func (o *Op) locks(take func(txn.LockMode) bool) []lock {
	var out []lock
	if o.Key != "" {
		out = append(out, lock{key: o.Key})
	}
	for _, l := range o.Locks {
		if take(l.Mode) {
			out = append(out, lock{hash: l.Hash})
		}
	}
	return out
}
