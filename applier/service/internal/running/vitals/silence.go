package vitals

import "time"

// silence is a series of requests that got no answer, while no other request got one. The gate needs dozens
// of them before it calls one lost, which takes too long for the status of a quiet service.
type silence struct {
	since    time.Time
	last     time.Time
	requests int
	waited   time.Duration // by all of them together
	cause    string        // of the last one
}

// add counts a request that has just ended without an answer. answered is the time of the last answer to any request.
func (s *silence) add(cause string, began, answered time.Time) {
	if !s.continues(answered) {
		*s = silence{since: began}
	}
	if answered.After(s.since) {
		s.since = answered
	}

	s.last = time.Now()
	s.requests++
	s.waited += s.last.Sub(began)
	s.cause = cause
}

func (s *silence) continues(answered time.Time) bool {
	return answered.Before(s.last) && time.Since(s.last) < endsAfter
}

// lasts reports whether the silence counts. A few impatient callers are not enough.
func (s *silence) lasts(answered time.Time) bool {
	if !s.continues(answered) || s.requests < failuresMin || s.last.Sub(s.since) < lastsMin {
		return false
	}
	return s.requests >= lostMin || s.waited >= lastsMin
}
