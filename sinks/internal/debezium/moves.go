package debezium

import (
	"bytes"
	"cmp"
	"encoding/json"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// Moves follows the rows of one table whose keys change. A source that checks its keys after the statement lets
// two rows have one key for a moment: UPDATE t SET id = id + 1 moves row 1 to 2 before it moves row 2 to 3.
// The event that takes the old row away must then leave the new one alone.
//
// An event that is delivered again is known by its position, and has the same effect as the first time.
type Moves struct {
	deleted []byte // the last event, if that is a delete
	from    string // its key

	recent, older map[subject]*Arrival // when recent is full, it replaces older
	bytes         int                  // of recent
	writes        int                  // events that were no part of a move
}

// movesBytesMax bounds the memory of the recent arrivals.
const movesBytesMax = 16 << 20

// subject is a key, a transaction or an event. [Moves] remembers the last arrival that has concerned each.
type subject struct {
	key         string
	transaction string
	position    uint64
	leaves      bool
}

// Arrival is a row that has moved to a key.
type Arrival struct {
	// Shared is set by the mirror if the key had a row already.
	Shared atomic.Bool

	from        string
	transaction string
	position    uint64
	writes      int               // stands for the transaction, if the events don't name it
	kept        map[string]uint64 // the hash of each value that the move has left as it was
	settled     bool              // another event of its key has followed
}

// event has the parts of a change that tell rows apart. They include fields that no mirror has.
type event struct {
	Payload *event                     `json:"payload"`
	Before  map[string]json.RawMessage `json:"before"`
	After   map[string]json.RawMessage `json:"after"`
	Source  json.RawMessage            `json:"source"`
	Op      string                     `json:"op"`

	connector   string
	transaction string // its ID in the source, or ""
	position    uint64 // it grows within a transaction; 0 if unknown
}

// parseEvent leaves the fields empty that an event lacks, or has with another type.
func parseEvent(data []byte) *event {
	e := &event{}
	_ = json.Unmarshal(data, e)
	e = cmp.Or(e.Payload, e)
	var source struct {
		Connector string          `json:"connector"`
		ID        json.RawMessage `json:"txId"`
		LSN       uint64          `json:"lsn"`
	}
	_ = json.Unmarshal(e.Source, &source)
	e.connector = source.Connector
	e.position = source.LSN
	if known(source.ID) {
		e.transaction = string(source.ID)
	}
	return e
}

func known(value []byte) bool { return len(value) > 0 && value[0] != 'n' && !IsPlaceholder(value) }

// Idle reports whether [Moves.Write] has nothing to do.
func (m *Moves) Idle() bool { return len(m.deleted)+len(m.recent) == 0 }

// Leave notes an event that deletes a row or moves it away. It returns the row that has moved to that key in the same
// transaction, or nil. other is true if the values prove that the event is about another row.
func (m *Moves) Leave(key string, data []byte) (arrived *Arrival, other bool) {
	m.deleted = append(m.deleted[:0], data...)
	m.from = key
	arrived, moved := m.settle(key)
	if !moved {
		return nil, false
	}
	e := parseEvent(data)
	this := subject{key: key, transaction: e.transaction, position: e.position, leaves: true}
	switch first := m.find(this); {
	case first != nil:
		arrived = first
	case arrived == nil, e.transaction != arrived.transaction, e.transaction == "" && arrived.writes != m.writes:
		return nil, false
	case e.position > arrived.position:
		m.keep(this, arrived)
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
	defer func() { m.deleted = m.deleted[:0] }()
	earlier, moved := m.settle(key)
	if !moved && len(m.deleted) == 0 {
		m.writes++
		return nil
	}
	e := parseEvent(data)
	this := subject{key: key, transaction: e.transaction, position: e.position}
	if first := m.find(this); first != nil && e.position != 0 {
		m.arrive(key, first)
		return nil
	}
	arrived := m.arrival(key, keyFields, e, data)
	switch {
	case arrived == nil:
		m.writes++
		return nil
	case earlier != nil && earlier.from == arrived.from && earlier.transaction == e.transaction:
		m.arrive(key, earlier)
		return nil
	}
	m.arrive(key, arrived)
	m.keep(this, arrived)
	if last := m.find(subject{transaction: e.transaction}); last != nil && e.position < last.position {
		return nil // its first delivery is forgotten
	}
	m.keep(subject{transaction: e.transaction}, arrived)
	return arrived
}

// arrival returns nil unless an event writes the row that the one before has taken from another key.
func (m *Moves) arrival(key string, keyFields int, came *event, data []byte) *Arrival {
	if len(m.deleted) == 0 || m.from == key || came.connector == "mysql" || came.connector == "mariadb" { // they defer no key
		return nil
	}
	left := parseEvent(m.deleted)
	if came.Op != "c" && !bytes.Equal(m.deleted, data) || left.transaction != came.transaction || came.position < left.position {
		return nil
	}
	a := &Arrival{from: m.from, transaction: came.transaction, position: came.position, kept: map[string]uint64{}}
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

// arrive makes an arrival the last event of a key.
func (m *Moves) arrive(key string, a *Arrival) {
	a.settled = false
	a.writes = m.writes
	m.keep(subject{key: key}, a)
}

// settle notes a further event of a key. It returns the event before if that is an arrival, and whether the key has had any.
func (m *Moves) settle(key string) (last *Arrival, moved bool) {
	a := m.find(subject{key: key})
	if a == nil || a.settled {
		return nil, a != nil
	}
	a.settled = true
	return a, true
}

func (m *Moves) find(s subject) *Arrival { return cmp.Or(m.recent[s], m.older[s]) }

func (m *Moves) keep(s subject, a *Arrival) {
	if m.recent == nil || m.bytes > movesBytesMax {
		m.older = m.recent
		m.recent = map[subject]*Arrival{}
		m.bytes = 0
	}
	m.recent[s] = a
	const overhead, perField = 200, 20 // three or four subjects share an arrival
	m.bytes += overhead + len(s.key) + perField*len(a.kept)
}
