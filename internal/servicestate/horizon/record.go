package horizon

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// Kind is the name of the records' kind, and Header its header.
const (
	Kind                = "waltz.horizon"
	Header waltz.Header = 1407952178
)

// Feature is in the terms of the fence while a service lets its keys expire.
const Feature = "expiring-keys"

// Record is the state of expiry in one partition. Nobody changes one that is in the log. A nil
// Record stands for a partition that has none.
type Record struct {
	Service string `json:"service"`
	// Number is also the generation of the requests that follow the record.
	Number int64 `json:"number"`
	// First is the oldest generation that has not expired.
	First int64 `json:"first"`
	// At is the time of the writer's clock. [Parse] raises it to the record's timestamp. So it is
	// not too early while one of the two clocks is right.
	At time.Time `json:"at"`
	// FirstAt is the At of record First. It is zero while First is 0.
	FirstAt time.Time `json:"first_at,omitzero"`
	// Log is the ID of the log to which the record was appended.
	Log string `json:"log"`
	// Lanes has what the last claims in the partition have said, by the name of their reaction.
	Lanes map[string]Lane `json:"lanes,omitempty"`
	// Ends has the last transaction of each partition at a moment after those claims. So all
	// outcomes that they count are at or below it. It is empty without lanes.
	Ends []waltz.ID `json:"ends,omitempty"`

	ID waltz.ID `json:"-"` // of its transaction
}

// Lane is what a record says about one reaction to its partition.
type Lane struct {
	// Settled says that each task up to this cause has an outcome, or is a dead letter.
	Settled waltz.ID `json:"settled"`
	// Claim is the number of the last claim, and ClaimID its transaction.
	Claim   int64    `json:"claim"`
	ClaimID waltz.ID `json:"claim_id"`
	// Instant says that the instants of a schedule before this time are recorded or never run.
	Instant  time.Time `json:"instant,omitzero"`
	FollowUp bool      `json:"follow_up,omitempty"` // its outcomes may be in any partition
}

// Rest is the data of a probe that begins the rest of a service's horizon in a restored log.
type Rest struct {
	Service string    `json:"service"`
	At      time.Time `json:"at"` // by the writer's clock
}

// Generation returns the generation of the requests that follow the record.
func (r *Record) Generation() int64 {
	if r == nil {
		return 0
	}
	return r.Number
}

// Oldest returns the oldest generation that has not expired.
func (r *Record) Oldest() int64 {
	if r == nil {
		return 0
	}
	return r.First
}

// Settled returns the ID of the transaction up to which all tasks of a reaction are settled, or waltz.None.
func (r *Record) Settled(reaction string) waltz.ID {
	if r == nil {
		return waltz.None
	}
	if l, has := r.Lanes[reaction]; has {
		return l.Settled
	}
	return waltz.None
}

// timerMargin covers the difference up to which a timer takes two clocks as equal.
const timerMargin = 2 * time.Second

// MayHaveForgotten reports whether the keys of an earlier task for a timer with some value may have
// expired. A task is not recorded before its time.
func (r *Record) MayHaveForgotten(timer time.Time) bool {
	return r.Oldest() > 0 && !timer.After(r.FirstAt.Add(timerMargin))
}

// The prefixes of all services' keys.
const (
	RecordPrefix  = Kind + ":"
	RequestPrefix = "waltz.request:"
)

// Reserved reports whether an idempotency key is that of a record, or of a request in a generation.
func Reserved(key string) bool {
	return strings.HasPrefix(key, RecordPrefix) || strings.HasPrefix(key, RequestPrefix)
}

// Key returns the idempotency key of a record.
func Key(service string, number int64) string {
	return fmt.Sprintf("%s%s:%08x", RecordPrefix, service, number)
}

// GenerationPrefix begins the keys of a generation after 0.
func GenerationPrefix(service string, generation int64) string {
	return fmt.Sprintf("%s%s:%08x:", RequestPrefix, service, generation)
}

// keyMax is the longest idempotency key, in bytes.
const keyMax = 255

// RequestKey returns the key that a request has in a generation.
func RequestKey(service string, generation int64, key string) string {
	if generation == 0 {
		return key
	}
	prefix := GenerationPrefix(service, generation)
	if len(prefix)+len(key) <= keyMax {
		return prefix + key
	}
	sum := sha256.Sum256([]byte(key))
	return prefix + "#" + base64.RawURLEncoding.EncodeToString(sum[:24])
}

// Data returns the data of the record's transaction.
func (r *Record) Data() []byte {
	data, _ := json.Marshal(r) // its types can't fail
	return data
}

// Is reports whether a transaction claims to be a record of a service.
func Is(service string, header txn.Header, key string) bool {
	return header == Header && strings.HasPrefix(key, RecordPrefix+service+":")
}

// Parse returns the record of a service that is in a transaction.
func Parse(service string, c *waltz.Committed) (*Record, error) {
	r := &Record{ID: c.ID}
	err := json.Unmarshal(c.Data, r)
	if err != nil || c.Header != Header || c.Key != Key(service, r.Number) || r.First < 0 || r.First > r.Number {
		return nil, fmt.Errorf("transaction %d of partition %d has the idempotency key %q, and is not that record: "+
			"no program but the service may use such keys", c.ID, c.Partition, c.Key)
	}
	if c.Time.After(r.At) {
		r.At = c.Time
	}
	return r, nil
}
