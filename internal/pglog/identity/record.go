// Package identity says whether the database of a log in PostgreSQL is production, or a copy of it.
// Reactions, the archive and the status all ask here.
//
// The log's metadata has a [Record] of production. A copy inherits that record, and differs from it:
//
//	what differs            as after                               production?
//	only the endpoint       a new pooler or user                   yes
//	only the server's run   a restart                              yes
//	run and endpoint        a snapshot, a branch                   no
//	the timeline            a failover, a point-in-time recovery   only with a [Witness]
//	the origin              a dump, a template, a major upgrade    no
//
// A log without a record adopts its database. An operator can promote any database, or announce a move or a switchover.
// The package prevents accidents, and is no fence: an old primary still takes itself for production.
package identity

import (
	"slices"
	"time"
)

// Key is the metadata key of the [Record], which is stored as JSON. Releases before 0.6.0 ignore it.
const Key = "identity"

const endpointsMax = 8

// Facts are what a database says about itself. A provider may hide System and Timeline, which are then zero.
type Facts struct {
	System   string `json:"system"`   // the system identifier
	Schema   string `json:"schema"`   // the database's OID and the schema's name
	Tables   string `json:"tables"`   // the major version, and an OID that changes when a dump is loaded
	Timeline int64  `json:"timeline"` // each promotion and each point-in-time recovery raises it
	Run      string `json:"run"`      // the microsecond at which the server has started

	// Branch is Neon's own timeline, which each restore replaces. PostgreSQL's timeline is always 1 there.
	Branch string `json:"branch,omitempty"`

	Endpoint string    `json:"-"` // how this process reaches the database; it has no secrets
	Standby  bool      `json:"-"`
	Rewound  bool      `json:"-"` // the server has started with a recovery target
	Now      time.Time `json:"-"`
}

// sameOrigin reports whether two databases are the same, or physical copies of each other.
func (f Facts) sameOrigin(other Facts) bool {
	return agree(f.System, other.System) && f.Schema == other.Schema && f.Tables == other.Tables
}

func (f Facts) sameTimeline(other Facts) bool {
	return agree(f.Timeline, other.Timeline) && agree(f.Branch, other.Branch)
}

// agree compares two facts, of which either may be hidden.
func agree[T comparable](a, b T) bool {
	var hidden T
	return a == b || a == hidden || b == hidden
}

// Policy says what reactions do in a copy. The zero value means that there are no reactions.
type Policy int

// Hold means that reactions wait for a promotion. Earlier releases have also stored 1, with which they only warned.
const Hold Policy = 2

// Record describes production.
type Record struct {
	Facts
	Endpoints []string  `json:"endpoints"`          // at which instances have reached it, the newest first
	Policy    Policy    `json:"policy,omitempty"`   // the strictest one of the log's services
	Promoted  time.Time `json:"promoted,omitzero"`  // when an operator has last chosen a database
	MovesTo   string    `json:"moves_to,omitempty"` // the next other database at this endpoint is production
	MovesBy   time.Time `json:"moves_by,omitzero"`  // when that announcement expires
	// Doubted is when a process has first taken this database for a copy. What a recovery has lost was committed before.
	Doubted time.Time `json:"doubted,omitzero"`
}

// Doubt says why a database may be a copy. It is empty for production.
type Doubt string

// The doubts.
const (
	OtherOrigin   Doubt = "the log was copied into this database, as by a dump, a template, logical replication or a major upgrade"
	OtherServer   Doubt = "the log is on another server and at a new address, as after a snapshot, a branch, or a failover that changes the address"
	OtherTimeline Doubt = "the database was recovered or has failed over, and no running instance has confirmed that nothing is lost"
)

// Verdict is the answer for one database.
type Verdict struct {
	Facts
	Doubt   Doubt
	Staging bool   // the address says that the database is a copy whose reactions may run
	Record  Record // as it should be stored now
}

// Unconfirmed reports whether the database may be a copy, and nobody has said that its reactions may run.
func (v Verdict) Unconfirmed() bool { return v.Doubt != "" && !v.Staging }

// Advice ends each message about an unconfirmed database. [Command] follows it.
const Advice = "In staging, add environment=staging to the log's address. If this is production now, compare the open tasks with what providers have done, and run"

// Command makes a database production. The flags for the log follow it.
const Command = "waltz log promote"

// judge implements the table of the package comment, as far as it needs no witness.
func (r Record) judge(f Facts) Verdict {
	v := Verdict{Facts: f, Record: r}
	switch {
	case r.Run == "":
	case !r.sameOrigin(f):
		v.Doubt = OtherOrigin
	case r.Run == f.Run:
	case !slices.Contains(r.Endpoints, f.Endpoint):
		v.Doubt = OtherServer
	case !r.sameTimeline(f) && r.Policy != 0: // only services with reactions are witnesses
		v.Doubt = OtherTimeline
	}

	// A recovery can bring back an announcement that a switchover has used up. It then skips that switchover's timeline.
	switchedOver := f.Timeline == r.Timeline+1 && !f.Rewound
	mayBePlanned := v.Doubt != OtherTimeline || switchedOver
	if v.Doubt == "" {
		v.accept()
	} else if mayBePlanned && r.MovesTo == f.Endpoint && f.Now.Before(r.MovesBy) {
		v.promote()
	}
	return v
}

// accept makes the record describe this database.
func (v *Verdict) accept() {
	v.Doubt = ""
	v.Record.Doubted = time.Time{}
	if v.Record.Run != v.Run || len(v.Record.Endpoints) < endpointsMax { // otherwise see relistAfter
		v.listEndpoint()
	}
	if v.Record.Run != v.Run { // within a run, roles that see different facts must not overwrite each other
		v.Record.Facts = v.Facts
	}
	v.Record.Branch = v.Branch // every role sees it, and an earlier release drops it whenever it writes the record
}

// listEndpoint adds this process's endpoint to the record. A full list loses its oldest one.
func (v *Verdict) listEndpoint() {
	if known := v.Record.Endpoints; !slices.Contains(known, v.Endpoint) {
		v.Record.Endpoints = append([]string{v.Endpoint}, known[:min(len(known), endpointsMax-1)]...)
	}
}

// promote begins a new record, because the former endpoints may still lead to the former production.
func (v *Verdict) promote() {
	next := Record{Promoted: v.Now.UTC()}
	if v.Doubt != "" { // in production, the command forgets reactions that were removed; the others store their policy again
		next.Policy = v.Record.Policy
	}

	v.Record = next
	v.accept()
}
