// Package seatcheck judges what examples/seats has answered and stored. It imports nothing of
// Waltz, so that a mistake in the product can't hide itself.
package seatcheck

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Booking is a request for a seat. Each customer asks for only one seat, perhaps several times.
type Booking struct {
	Seat     string
	Customer int64
}

// Log has the transactions of a partition by their ID. Those that are not bookings are zero.
type Log []Booking

// Outcome is what a caller was told.
type Outcome int

// The outcomes.
const (
	Unknown      Outcome = iota // no answer, or "send it again"
	Acknowledged                // the seat is the customer's
	Refused                     // the seat is somebody else's
	Unexpected                  // any other answer
)

// Call is a request with its answer.
type Call struct {
	Booking
	Began, Ended time.Time
	Outcome      Outcome
	ID           int    // of the transaction, if it was acknowledged
	Answer       string // for messages
}

// State is what a database has at one moment.
type State struct {
	Log   Log
	Mark  int // the table's high-water mark
	Table []Booking
}

// Round is a part of a run with at most one promotion.
type Round struct {
	Calls     []Call
	Surviving State // read after the last call

	// Abandoned is the old primary's log after an asynchronous promotion. Calls that began before
	// AbandonedAt may have been answered from it.
	Abandoned   Log
	AbandonedAt time.Time
}

// Counts say how much a checker has seen.
type Counts struct {
	Acknowledged, Refused, Unknown int // calls
	Sold                           int // seats in the surviving history
	Lost                           int // acknowledged bookings that a promotion has lost
	Resold                         int // those of Lost whose seat another customer has now
}

// Checker checks the rounds of a run, in their order. The zero value is ready.
type Checker struct {
	Counts

	asked map[Booking]time.Time // when each booking was first requested
	log   Log                   // of the last round
}

// Check returns the first broken rule.
func (c *Checker) Check(r Round) error {
	c.remember(r.Calls)
	log := r.Surviving.Log
	if len(log) < len(c.log) || !slices.Equal(log[:len(c.log)], c.log) {
		return fmt.Errorf("the log no longer begins with the %d transactions of the last round", len(c.log))
	}
	c.log = log
	surviving, err := newHistory(log, c.asked)
	if err != nil {
		return err
	}
	abandoned, err := newHistory(r.Abandoned, c.asked)
	if err != nil {
		return fmt.Errorf("on the old primary: %w", err)
	}
	c.Sold = len(surviving.sold)
	lost := map[Booking]bool{}
	for _, call := range r.Calls {
		err := surviving.explain(call)
		if err == nil {
			continue
		}
		if !call.Began.Before(r.AbandonedAt) || abandoned.explain(call) != nil {
			return fmt.Errorf("%w: %+v; an old primary could answer until %v", err, call, r.AbandonedAt)
		}
		if call.Outcome == Acknowledged {
			lost[call.Booking] = true
		}
	}
	c.Lost += len(lost)
	for booking := range lost {
		if holder, sold := surviving.sold[booking.Seat]; sold && holder != booking {
			c.Resold++
		}
	}
	return r.Surviving.CheckTable()
}

func (c *Checker) remember(calls []Call) {
	if c.asked == nil {
		c.asked = map[Booking]time.Time{}
	}
	for _, call := range calls {
		if first, known := c.asked[call.Booking]; !known || call.Began.Before(first) {
			c.asked[call.Booking] = call.Began
		}
		switch call.Outcome {
		case Acknowledged:
			c.Acknowledged++
		case Refused:
			c.Refused++
		default:
			c.Unknown++
		}
	}
}

// CheckTable checks that the table has exactly the log's bookings up to its mark.
func (s State) CheckTable() error {
	if s.Mark >= len(s.Log) {
		return fmt.Errorf("the table's mark %d is beyond the log's end %d", s.Mark, len(s.Log)-1)
	}
	missing := map[Booking]bool{}
	for _, booking := range s.Log[:s.Mark+1] {
		missing[booking] = true
	}
	delete(missing, Booking{})
	for _, row := range s.Table {
		if !missing[row] {
			return fmt.Errorf("the table has the row %+v, which the log does not give at mark %d", row, s.Mark)
		}
		delete(missing, row)
	}
	if len(missing) > 0 {
		return fmt.Errorf("the table lacks %d bookings at mark %d", len(missing), s.Mark)
	}
	return nil
}

// history is a log in which each booking was requested, and no seat is sold twice.
type history struct {
	log   Log
	sold  map[string]Booking // by seat
	asked map[Booking]time.Time
}

func newHistory(log Log, asked map[Booking]time.Time) (history, error) {
	h := history{log: log, sold: map[string]Booking{}, asked: asked}
	for id, booking := range log {
		if booking == (Booking{}) {
			continue
		}
		if first, twice := h.sold[booking.Seat]; twice {
			return h, fmt.Errorf("seat %s is sold twice, in transactions %d and %d", booking.Seat, slices.Index(log, first), id)
		}
		if _, known := asked[booking]; !known {
			return h, fmt.Errorf("nobody has asked for transaction %d, %+v", id, booking)
		}
		h.sold[booking.Seat] = booking
	}
	return h, nil
}

// explain returns nil if a call's answer is true in this history.
func (h history) explain(call Call) error {
	switch call.Outcome {
	case Acknowledged:
		if call.ID < 0 || call.ID >= len(h.log) || h.log[call.ID] != call.Booking {
			return errors.New("an acknowledged booking is not at its position")
		}
	case Refused:
		holder, sold := h.sold[call.Seat]
		if !sold || holder == call.Booking || h.asked[holder].After(call.Ended) {
			return errors.New("a refusal is untrue, because no other customer had the seat")
		}
	case Unexpected:
		return errors.New("an answer is unexpected")
	}
	return nil
}
