// Package dryrun finds the values that a view's columns refuse, before their transaction is committed. It applies the
// transaction, and rolls that back. It does so only for a value that is unlike those which have fitted before.
package dryrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// runMax limits one dry run, and catchUpMax the wait for the tables before it.
	runMax     = 3 * time.Second
	catchUpMax = 500 * time.Millisecond
	// farAhead is added to the ID in a dry run, so that it meets no row of a transaction that commits meanwhile.
	farAhead = 100_000
)

// Tables is what dry runs need of a view and its log.
type Tables struct {
	Dialect sqldialect.Dialect
	Fault   func(error) (driver.Fault, bool)
	LogEnd  func(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	WaitFor func(ctx context.Context, p waltz.Partition, id waltz.ID) error
}

// Work does something with a transaction, in an SQL transaction that it rolls back.
type Work func(ctx context.Context, c waltz.Committed) error

// Kind is what an instance has learned about a kind from its dry runs.
type Kind struct {
	Name   string
	Fitted *envelope.Envelope // nil if everything fits

	turn chan struct{} // one decision at a time makes one, so those that wait can use its result
}

// NewKind returns a kind of which everything fits.
func NewKind(name string) *Kind { return &Kind{Name: name, turn: make(chan struct{}, 1)} }

// Lock waits until no other dry run of the kind is under way.
func (k *Kind) Lock(ctx context.Context) error {
	select {
	case k.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Unlock undoes [Kind.Lock].
func (k *Kind) Unlock() { <-k.turn }

// Try applies a transaction unless its value is known to fit, and returns the error of that. Pass it to
// [Tables.Misfit] and [Tables.Interrupted]. c needs no ID and no time.
func (t Tables) Try(ctx context.Context, k *Kind, c waltz.Committed, value any, apply Work) error {
	if k.Fitted == nil || k.Fitted.Holds(value) {
		return nil
	}
	if err := k.Lock(ctx); err != nil {
		return err
	}
	defer k.Unlock()
	if k.Fitted.Holds(value) {
		return nil
	}

	err := t.runOrRepeat(ctx, k, c, apply)
	if err == nil {
		k.Fitted.Widen(value)
	}
	return err
}

// runOrRepeat makes a dry run, and repeats it at the log's end if tables that are behind may have made it fail.
func (t Tables) runOrRepeat(ctx context.Context, k *Kind, c waltz.Committed, apply Work) error {
	err := t.Run(ctx, c, apply)
	if err == nil {
		return nil
	}

	fault, known := t.Fault(err)
	switch why := t.Misfit(err); {
	case why == outOfRange || why == missingValue: // the ID may be too large, too
		if again := t.runAtEnd(ctx, c, apply); again == nil || t.Interrupted(ctx, k.Name, again) != nil {
			return again
		}
	case why == "" && known && fault.Class == driver.ClassData: // a constraint has hidden the later statements
		waiting, stop := context.WithTimeout(ctx, runMax)
		defer stop()
		if end, waitErr := t.catchUp(waiting, c.Partition); waitErr == nil {
			return t.runAs(ctx, c, end+1, apply)
		}
		return cmp.Or(waiting.Err(), err) // a view that has stopped can tell no more
	}
	return err
}

// Run calls work with a transaction as the log might have it.
func (t Tables) Run(ctx context.Context, c waltz.Committed, work Work) error {
	waiting, stop := context.WithTimeout(ctx, catchUpMax)
	defer stop()
	end, _ := t.catchUp(waiting, c.Partition) // tables that are behind still know their types
	return t.runAs(ctx, c, end+farAhead, work)
}

func (t Tables) runAtEnd(ctx context.Context, c waltz.Committed, work Work) error {
	end, err := t.catchUp(ctx, c.Partition)
	if err != nil {
		return driver.WithClass(driver.ClassBackOff, err)
	}
	return t.runAs(ctx, c, end+1, work)
}

// catchUp waits until the tables have the log's end, and returns that.
func (t Tables) catchUp(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	end, err := t.LogEnd(ctx, p)
	if err != nil || end == waltz.None {
		return waltz.None, err
	}
	return end, t.WaitFor(ctx, p, end)
}

func (t Tables) runAs(ctx context.Context, c waltz.Committed, id waltz.ID, work Work) error {
	c.ID, c.Time = id, time.Now().UTC().Truncate(time.Microsecond)
	return t.Limit(ctx, func(ctx context.Context) error { return work(ctx, c) })
}

// Limit calls work with the time limit of a dry run.
func (t Tables) Limit(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, runMax)
	defer cancel()

	err := work(ctx)
	if err != nil && ctx.Err() != nil && t.Misfit(err) == "" { // each driver reports a timeout in its own way
		return ctx.Err()
	}
	return err
}

// Interrupted returns an error if a dry run has ended with err because the database was slow or unavailable. The
// caller can send its request again.
func (t Tables) Interrupted(ctx context.Context, kind string, err error) error {
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}

	fault, known := t.Fault(err)
	class, _ := driver.ClassOf(err)
	if known && fault.Class.Transient() || class.Transient() || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the dry run of the kind %q was interrupted, or took more than %s: %w", kind, runMax, err)
	}
	return nil
}
