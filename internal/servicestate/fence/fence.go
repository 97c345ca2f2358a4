// Package fence has the records with which one release of a service stops the others from deciding.
// Services and the operator's tools share it.
//
// Every transaction of a service takes the service's fence lock for read. A record takes it for write,
// once in each partition. So a transaction commits only if its instance knew the partition's last
// record, and that instance appends only if the record admits it. This holds for transactions that
// are in flight, and needs no clock.
//
// A record is a transaction of the kind waltz.fence, whose data is a [Record] as JSON. The n-th one
// of a service in a partition has the idempotency key waltz.fence:SERVICE:n. That makes it a
// compare-and-set, and the keys in any view of the service are an index of the records.
package fence

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/waltz"
)

// Kind is the name of the records' kind, and Header its header.
const (
	Kind                = "waltz.fence"
	Header waltz.Header = 1148783445
)

const keyPrefix = Kind + ":"

// Reserved reports whether an idempotency key is one of a record.
func Reserved(key string) bool { return strings.HasPrefix(key, keyPrefix) }

// ServiceOf returns the service whose fence a transaction belongs to.
func ServiceOf(h waltz.Header, key []byte) (_ string, found bool) {
	if h != Header {
		return "", false
	}
	rest, found := strings.CutPrefix(string(key), keyPrefix)
	return rest[:max(0, strings.LastIndexByte(rest, ':'))], found
}

// Lock returns the fence lock of a service.
func Lock(service string) waltz.LockID { return waltz.LockName(Kind).Text(service) }

// Terms say which instances may decide. The zero value holds before the first record.
type Terms struct {
	// Number is the service.Options.Fence that an instance must have.
	Number int `json:"fence"`
	// Version is that of the instance that has raised the fence. It does not limit anybody.
	Version int `json:"version,omitempty"`
	// Features are what an instance must also have, such as the locks of an index.
	Features []string `json:"features,omitempty"`
}

// Admits reports whether an instance may decide. program has its number and its features.
func (t *Terms) Admits(program *Terms) bool {
	return t.Number == program.Number && contains(program.Features, t.Features)
}

func contains(all, some []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

// Record is the data of a record. Readers skip fields that they don't know.
type Record struct {
	Service string `json:"service"`
	Terms
}

// Entry is a record in a partition.
type Entry struct {
	ID waltz.ID
	Terms
}

// History is the records of one service in one partition. It is a value: methods don't change it.
type History struct {
	Service string
	Entries []Entry // in the order of the log

	first Terms // stays zero
}

// At returns the terms under which a transaction was committed. Don't change them.
func (h *History) At(id waltz.ID) *Terms {
	for i := len(h.Entries) - 1; i >= 0; i-- {
		if h.Entries[i].ID < id {
			return &h.Entries[i].Terms
		}
	}
	return &h.first
}

// Current returns the terms of the last record. Don't change them.
func (h *History) Current() *Terms {
	if len(h.Entries) == 0 {
		return &h.first
	}
	return &h.Entries[len(h.Entries)-1].Terms
}

// Highest returns the highest number that the fence has ever had.
func (h *History) Highest() (number int) {
	for _, e := range h.Entries {
		number = max(number, e.Number)
	}
	return number
}

// Standing is what a history means for a program.
type Standing int

// The standings, from the best to the worst.
const (
	Admitted Standing = iota // it may decide
	Raising                  // it must append a record first
	Fenced                   // only an operator can admit it
)

// Standing returns what the history means for a program. A program raises the fence only to terms
// that it has never had. So an instance that restarts can't undo a takeover or a rollback.
func (h *History) Standing(program *Terms) Standing {
	current := h.Current()
	had := func(e Entry) bool { return e.Number == program.Number && contains(e.Features, program.Features) }
	switch {
	case program.Number > h.Highest():
		return Raising
	case !current.Admits(program):
		return Fenced
	case len(program.Features) > 0 && !slices.ContainsFunc(h.Entries, had):
		return Raising
	case !contains(current.Features, program.Features): // an operator has gone back to before them
		return Fenced
	}
	return Admitted
}

// Takeover returns the last record if a program was not admitted before that record, and otherwise None.
func (h *History) Takeover(program *Terms) waltz.ID {
	last := len(h.Entries) - 1
	if last < 0 {
		return waltz.None
	}
	if before := (History{Entries: h.Entries[:last]}); before.Standing(program) == Admitted {
		return waltz.None
	}
	return h.Entries[last].ID
}

func (h *History) key(n int) string { return keyPrefix + h.Service + ":" + strconv.Itoa(n) }

// With returns the history after a transaction. That is h itself, unless it is the next record.
func (h *History) With(c *waltz.Committed) *History {
	if !Reserved(c.Key) || c.Key != h.key(len(h.Entries)+1) {
		return h
	}
	var r Record
	if c.Header != Header || json.Unmarshal(c.Data, &r) != nil {
		r.Terms = *h.Current() // it has used up the key, and changes nothing
	}
	return &History{Service: h.Service, Entries: slices.Concat(h.Entries, []Entry{{c.ID, r.Terms}})}
}

// Next returns the transaction that sets new terms. It commits only if h has all records up to seen,
// and none has come since.
func (h *History) Next(t Terms, seen waltz.ID) waltz.Transaction {
	data, _ := json.Marshal(Record{h.Service, t}) // its types can't fail
	return waltz.Transaction{
		Header: Header, Data: data, Key: h.key(len(h.Entries) + 1),
		Locks: []waltz.Lock{Lock(h.Service).Write()}, Unseen: seen + 1,
	}
}
