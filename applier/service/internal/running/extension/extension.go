// Package extension has the hooks by which an optional package takes part in a service.
package extension

import (
	"context"
	"reflect"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// Declaration is an extension before a service opens it. O is service.Options.
type Declaration[O any] interface {
	// Check refuses a program that misuses the extension. It does no I/O.
	Check(*model.Program) error
	Open(context.Context, *O, Host) (Part, error)
}

// Host is what an extension knows of its service.
type Host struct {
	Program    *model.Program
	Signature  model.Signature
	Log        *waltz.Client // nil in a sandbox
	Migrating  bool          // only the tables are wanted
	Inspecting bool          // no instance follows, so nothing is to be created
	OpenKeys   func() (keytable.Table, error)
	// ForbidPut fails the decision that encloses the caller, if that puts a transaction afterwards.
	ForbidPut func(ctx context.Context, reason error)
}

// Part is an open extension. It lasts through all instances of its service.
type Part struct {
	State        any
	Keys         *contract.Keys                       // is published with the build
	Erasing      []waltz.Header                       // the kinds that erase people
	Review       func(context.Context, Release) error // a check of the plan and the start
	Run          func(context.Context, Instance)      // a job of each instance
	Close        func() error
	KeysHeld     func() bool // reports whether the table of keys is known to be another log's
	CheckRequest func(reflect.Type) error
	Conceal      func(key string, lock waltz.LockID) waltz.LockID // replaces each lock of a request's fingerprint
	Committed    func(transaction any)                            // stands in for the log in a sandbox
	// Confirm is called between a commit and its answer, with the decision's Work or nil.
	Confirm func(ctx context.Context, w Work, transaction any) error
}

// Judge returns the value of a transaction, or nil if the applier refuses it. After an error, there is no verdict yet.
type Judge func(context.Context, waltz.Committed) (any, error)

// Instance is a running instance.
type Instance struct {
	Judge    Judge
	Admitted func() bool // its build has passed all checks, and is not fenced
}

// Release is a build that is being checked.
type Release struct {
	Found    *findings.List
	Catalog  *contract.Catalog // empty if it could not be read
	Judge    Judge
	Effects  map[waltz.Header][]string // their names, by the kind of their cause
	Planning bool
	Scanned  Scanned
	Warn     func(text string)
}

// Scanned is what other checks have already read of the log.
type Scanned struct {
	Next     map[waltz.Partition]waltz.ID // the first transactions that they have not read
	Erasures []waltz.Committed            // all earlier ones of the kinds in Part.Erasing
}

// Work is what an extension has put off during one execution of a decision.
type Work interface {
	// Finish is called just before the append. It may return txcontext.Again.
	Finish(context.Context) error
}

// Caller describes who calls an extension. Outside of a decision, it has only the State of the part.
type Caller struct {
	State   any
	Placing bool   // the execution only finds the partition
	Key     string // the idempotency key, as the log will have it
	Fail    func(error) error
	Work    *Work // the extension may set it
}

// None returns the part of a service without an extension. Its State, Keys, Review, Conceal and Confirm are nil.
func None() Part {
	return Part{
		Run: func(context.Context, Instance) {}, Close: func() error { return nil },
		CheckRequest: func(reflect.Type) error { return nil }, Committed: func(any) {}, KeysHeld: func() bool { return false },
	}
}
