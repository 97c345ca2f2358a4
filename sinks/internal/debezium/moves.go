package debezium

import (
	"bytes"
	"encoding/json"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// Moves follows the rows of one table whose keys change. A source that checks its keys after the statement lets
// two rows have one key for a moment: UPDATE t SET id = id + 1 moves row 1 to 2 before it moves row 2 to 3.
// The event that takes the old row away must then leave the new one alone.
type Moves struct {
	deleted []byte // the last event, if that is a delete
	from    string // its key

	// The arrivals by their keys. When recent is full, it replaces older.
	recent, older map[string]*Arrival
	bytes         int // of recent
	writes        int // events that were no part of a move
}

// movesBytesMax bounds the memory of the recent arrivals.
const movesBytesMax = 16 << 20

// Arrival is a row that has moved to a key.
type Arrival struct {
	// Shared is set by the mirror if the key had a row already.
	Shared atomic.Bool

	from        string
	transaction string
	writes      int               // stands for the transaction, if the events don't name it
	kept        map[string]uint64 // the hash of each value that the move has left as it was
}

// event has the parts of a change that tell rows apart. They include fields that no mirror has.
type event struct {
	Payload *event                     `json:"payload"`
	Before  map[string]json.RawMessage `json:"before"`
	After   map[string]json.RawMessage `json:"after"`
	Source  json.RawMessage            `json:"source"`
	Op      string                     `json:"op"`
}

func parseEvent(data []byte) *event {
	var e event
	if json.Unmarshal(data, &e) == nil && e.Payload != nil {
		return e.Payload
	}
	return &e
}

// transaction returns the ID of the source's transaction, or "".
func (e *event) transaction() string {
	var source struct {
		ID json.RawMessage `json:"txId"`
	}
	if json.Unmarshal(e.Source, &source) != nil || !known(source.ID) {
		return ""
	}
	return string(source.ID)
}

func known(value []byte) bool { return len(value) > 0 && value[0] != 'n' && !IsPlaceholder(value) }

// Idle reports whether [Moves.Write] has nothing to do.
func (m *Moves) Idle() bool { return len(m.deleted)+len(m.recent)+len(m.older) == 0 }

// Leave notes an event that deletes a row or moves it away. It returns the row that has moved to that key in the same
// transaction, or nil. other is true if the values prove that the event is about another row.
func (m *Moves) Leave(key string, data []byte) (arrived *Arrival, other bool) {
	m.deleted = append(m.deleted[:0], data...)
	m.from = key
	arrived = m.take(key)
	if arrived == nil {
		return nil, false
	}
	e := parseEvent(data)
	if e.transaction() != arrived.transaction || arrived.transaction == "" && arrived.writes != m.writes {
		return nil, false
	}
	for name, hash := range arrived.kept {
		if known(e.Before[name]) && xxh3.Hash(e.Before[name]) != hash {
			return arrived, true
		}
	}
	return arrived, false
}

// Write notes an event that writes a row, whose key has a number of fields. If that completes a move, and is no repeated
// delivery, it returns the arrival. Debezium sends a move as a delete and an insert.
func (m *Moves) Write(key string, keyFields int, data []byte) *Arrival {
	earlier := m.take(key)
	arrived := m.arrival(key, keyFields, data)
	m.deleted = m.deleted[:0]
	switch {
	case arrived == nil:
		m.writes++
		return nil
	case earlier != nil && earlier.from == arrived.from && earlier.transaction == arrived.transaction:
		earlier.writes = m.writes
		m.keep(key, earlier)
		return nil
	}
	m.keep(key, arrived)
	return arrived
}

// arrival returns nil unless an event writes the row that the one before has taken from another key.
func (m *Moves) arrival(key string, keyFields int, data []byte) *Arrival {
	if len(m.deleted) == 0 || m.from == key {
		return nil
	}
	left := parseEvent(m.deleted)
	came := parseEvent(data)
	if came.Op != "c" && !bytes.Equal(m.deleted, data) || left.transaction() != came.transaction() {
		return nil
	}
	a := &Arrival{from: m.from, transaction: came.transaction(), writes: m.writes, kept: map[string]uint64{}}
	changed := 0
	for name, value := range came.After {
		if !bytes.Equal(value, left.Before[name]) {
			changed++
		} else if known(value) {
			a.kept[name] = xxh3.Hash(value)
		}
	}
	if changed > keyFields && !bytes.Equal(left.Source, came.Source) {
		return nil
	}
	return a
}

func (m *Moves) take(key string) *Arrival {
	for _, arrivals := range []map[string]*Arrival{m.recent, m.older} {
		if a := arrivals[key]; a != nil {
			delete(arrivals, key)
			return a
		}
	}
	return nil
}

func (m *Moves) keep(key string, a *Arrival) {
	if m.recent == nil || m.bytes > movesBytesMax {
		m.older = m.recent
		m.recent = map[string]*Arrival{}
		m.bytes = 0
	}
	m.recent[key] = a
	const overhead, perField = 300, 50
	m.bytes += overhead + len(key) + len(a.from) + perField*len(a.kept)
}
