// Package void has the record with which an operator declares that a transaction never happened, and the search for
// such records. It does not know views: package applier decides what a record does to tables.
//
// # Format
//
// A record is a transaction of the kind [Kind], without locks or a key, in the partition of the transaction that it
// names. Its data is a [Record] as JSON. Members may be added, but not changed.
//
// # Why a record names no other transaction
//
// A record follows its transaction, so a log that loses its tail never keeps the record alone. The append carries the
// transaction's stamp, so the log refuses it if the transaction was lost after the operator had looked at it. An import
// can give transactions new IDs, so a record also has the header and a hash of the data, and readers compare both.
package void

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/waltz"
)

// Kind is the name of the records' kind.
const Kind = txn.VoidKind

// Header is the header of the records.
var Header = txn.HeaderOf(Kind)

// Record says that an earlier transaction of its partition is void.
type Record struct {
	ID     waltz.ID     `json:"transaction_id"`
	Header waltz.Header `json:"header"`
	Kind   string       `json:"kind"`   // the header's name, or else the header, for people
	SHA256 string       `json:"sha256"` // of the transaction's data, in hexadecimal
	Reason string       `json:"reason"`
	By     string       `json:"by"`

	// At and Time are the ID and the commit time of the record itself.
	At   waltz.ID  `json:"-"`
	Time time.Time `json:"-"`
}

// Transaction returns the record that makes c void, ready to append to c's partition. c must have its data.
func Transaction(c *waltz.Committed, kind, reason, by string) waltz.Transaction {
	data, _ := json.Marshal(Record{ID: c.ID, Header: c.Header, Kind: kind, SHA256: hash(c.Data), Reason: reason, By: by}) // strings and numbers can't fail
	return waltz.Transaction{Header: Header, Data: data, Unseen: c.ID + 1, Stamp: c.Stamp}
}

func hash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Parse reads a record. It returns false for every other transaction, and for a record that no command would write.
func Parse(c *waltz.Committed) (r Record, valid bool) {
	if c.Header != Header || json.Unmarshal(c.Data, &r) != nil {
		return r, false
	}

	r.At = c.ID
	r.Time = c.Time
	earlier := 0 <= r.ID && r.ID < c.ID
	return r, earlier && r.SHA256 != "" && !concern.IsOwnHeader(r.Header)
}

// Names reports whether a transaction of the record's partition is the void one. If the log has left out its
// data, the ID and the header decide.
func (r Record) Names(c *waltz.Committed) bool {
	if c.ID != r.ID || c.Header != r.Header {
		return false
	}
	return c.Skipped || hash(c.Data) == r.SHA256
}

// Blank returns a transaction without its content, for a reader that must see every ID.
func Blank(c *waltz.Committed) waltz.Committed {
	return waltz.Committed{Partition: c.Partition, ID: c.ID, Stamp: c.Stamp, Time: c.Time, Key: c.Key, Header: Header}
}
