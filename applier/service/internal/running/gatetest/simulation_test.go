package gatetest

import (
	"container/heap"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/service/internal/running/vitals"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// bodyCopies is how often a body is in memory while its request is served.
const bodyCopies = 4

// outcome is what the callers and the operator of one run have seen.
type outcome struct {
	served    []float64 // for each call, when it got its answer, or +Inf
	retried   []bool
	bytesMax  int // the most memory of an instance
	saturated bool

	lostPatient bool // a request has failed although its caller would have waited; this ends a run without the gate
}

type instance struct {
	gate  *admission.Gate
	load  vitals.Load
	bytes int
}

// attempt is one request of a call.
type attempt struct {
	call     int
	number   int
	instance *instance
	began    time.Time

	ctx    context.Context
	cancel context.CancelCauseFunc
	body   *admission.Place
	place  *admission.Place
	err    error
	job    *job

	abandoned bool // by its caller, who may be behind a proxy
	ended     bool // at the instance
}

// simulation runs all events on one goroutine, so that a seed always gives the same result. Only the waits at the gate
// have goroutines of their own.
type simulation struct {
	*workload
	outcome
	gated     bool
	calls     []call
	instances []*instance
	server    server
	zero      time.Time
	events    agenda[event]
	scheduled int

	mu      sync.Mutex
	entered []*attempt // those that have got the gate's answer
	wake    chan struct{}
}

func simulate(t *testing.T, w *workload, calls []call, o admission.Options) (result outcome) {
	synctest.Test(t, func(*testing.T) {
		s := &simulation{workload: w, gated: !o.AdmitAll, calls: calls, zero: time.Now(), wake: make(chan struct{}, 1)}
		s.server = server{kind: w.Kind, width: w.Width, fixed: w.Fixed}
		s.served = slices.Repeat([]float64{math.Inf(1)}, len(calls))
		s.retried = make([]bool, len(calls))
		for range w.Instances {
			s.instances = append(s.instances, &instance{gate: admission.New(o)})
		}

		s.scheduleSpeeds()
		s.scheduleHeartbeats()
		s.scheduleCall(0)
		s.run()
		result = s.outcome
	})
	return result
}

// event is skipped if it is about an attempt that has ended.
type event struct {
	do    func()
	about *attempt
}

func (s *simulation) at(at float64, do func()) { s.unlessEnded(nil, at, do) }

func (s *simulation) unlessEnded(a *attempt, at float64, do func()) {
	s.scheduled++
	heap.Push(&s.events, entry[event]{at: at, order: s.scheduled, what: event{do: do, about: a}})
}

func (s *simulation) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()

	for len(s.events) > 0 && (s.gated || !s.lostPatient) {
		if about := s.events[0].what.about; about != nil && about.ended {
			heap.Pop(&s.events)
			continue
		}

		jobEnds := s.server.nextEnd()
		next := min(jobEnds, s.events[0].at)
		timer.Reset(time.Until(s.zero.Add(duration(next))))

		select {
		case <-s.wake:
			s.server.advance(min(max(time.Since(s.zero).Seconds(), s.server.now), next))
		case <-timer.C:
			synctest.Wait() // for a timer of the gate that is due at the same moment
			s.server.advance(next)
			if next == jobEnds {
				s.server.endNext()
			} else {
				heap.Pop(&s.events).(entry[event]).what.do()
			}
		}
		s.serveEntered()
	}
}

func (s *simulation) scheduleSpeeds() {
	neighbours := rand.New(rand.NewPCG(uint64(len(s.calls)), 0))
	share := 1.0
	update := func() {
		now := s.server.now
		s.server.speed = share
		if now >= s.From && now < s.To && s.Kind != waits {
			s.server.speed /= s.Slowdown
		}
		if now >= s.From && now < s.From+s.Pause {
			s.server.speed = 0
		}
	}

	for _, at := range []float64{0, s.From, s.From + s.Pause, s.To} {
		s.at(at, update)
	}
	for at := 0.0; s.Neighbours && at < s.To+calmTime; at += 0.1 {
		s.at(at, func() {
			share = 0.4 + 0.6*neighbours.Float64()
			update()
		})
	}
}

func (s *simulation) scheduleHeartbeats() {
	for at := 0.0; at < s.To+calmTime; at += heartbeat.Interval.Seconds() + 0.001 {
		s.at(at, func() {
			for _, in := range s.instances {
				var state heartbeat.State
				in.load.Describe(&state)
				if len(state.Failures) > 0 && strings.Contains(state.Failures[0].Error, "saturated") {
					s.saturated = true
				}
			}
		})
	}
}

func (s *simulation) scheduleCall(n int) {
	if n == len(s.calls) {
		return
	}
	s.at(s.calls[n].arrives, func() {
		s.send(n, 0)
		s.scheduleCall(n + 1)
	})
}

func (s *simulation) send(n, number int) {
	c := s.calls[n]
	a := &attempt{call: n, number: number, instance: s.instances[(c.instance+number)%s.Instances], began: time.Now()}
	a.ctx, a.cancel = context.WithCancelCause(context.Background())
	a.instance.bytes += admission.RequestBytes + bodyCopies*c.bodyBytes
	s.bytesMax = max(s.bytesMax, a.instance.bytes)

	if c.patience < requestMax {
		s.unlessEnded(a, s.server.now+c.patience, func() {
			s.fail(a)
			if !s.Hidden {
				s.interrupt(a, context.Canceled)
			}
		})
	}
	s.unlessEnded(a, s.server.now+requestMax, func() { s.interrupt(a, context.DeadlineExceeded) })

	if s.BodyBytes == 0 {
		s.enterLane(a)
	} else {
		s.reserveBody(a)
	}
}

// reserveBody and enterLane do what a route of a service does. They are two steps, because goroutines that get their
// memory at the same moment would race for the lane.
func (s *simulation) reserveBody(a *attempt) {
	s.await(a, func() (err error) {
		a.body, err = a.instance.gate.Enter(a.ctx, admission.Request{})
		if err != nil {
			return err
		}
		return a.body.Reserve(bodyCopies * s.calls[a.call].bodyBytes)
	})
}

func (s *simulation) enterLane(a *attempt) {
	s.await(a, func() (err error) {
		request := admission.Request{Lane: strconv.Itoa(s.calls[a.call].route), Bytes: admission.RequestBytes, Waited: time.Since(a.began)}
		a.place, err = a.instance.gate.Enter(a.ctx, request)
		return err
	})
}

// await takes a step that may wait at the gate, and then gives the attempt to serveEntered.
func (s *simulation) await(a *attempt, step func() error) {
	take := func() {
		a.err = step()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.entered = append(s.entered, a)
		parallel.Wake(s.wake)
	}

	if s.gated {
		go take()
	} else {
		take()
	}
}

// serveEntered passes the admitted requests to the server, and ends the others.
func (s *simulation) serveEntered() {
	for a := s.nextEntered(); a != nil; a = s.nextEntered() {
		switch {
		case a.err != nil:
			s.end(a, a.err)
		case a.place == nil:
			s.enterLane(a)
		default:
			a.job = &job{cost: s.calls[a.call].cost, done: func() { s.end(a, nil) }}
			s.server.add(a.job)
		}
	}

	select {
	case <-s.wake:
	default:
	}
}

// nextEntered waits until all goroutines are blocked, and takes the oldest attempt whose step has ended, or nil.
func (s *simulation) nextEntered() *attempt {
	synctest.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entered) == 0 {
		return nil
	}

	slices.SortFunc(s.entered, func(a, b *attempt) int { return a.began.Compare(b.began) })
	a := s.entered[0]
	s.entered = s.entered[1:]
	return a
}

// interrupt ends the context of a request.
func (s *simulation) interrupt(a *attempt, cause error) {
	a.cancel(cause)
	if a.ended || a.job == nil {
		return
	}

	if s.Drops {
		s.server.drop(a.job)
	}
	s.end(a, a.ctx.Err())
}

func (s *simulation) end(a *attempt, err error) {
	if a.ended {
		return
	}
	a.ended = true
	a.place.Leave()
	a.body.Leave()
	a.instance.load.Note(a.ctx, "the route", a.began, a.place.Lost(), err)
	a.instance.bytes -= admission.RequestBytes + bodyCopies*s.calls[a.call].bodyBytes

	if err != nil {
		s.fail(a)
	} else if !a.abandoned {
		a.abandoned = true
		s.served[a.call] = s.server.now
	}
}

// fail lets the caller of an attempt without an answer try again.
func (s *simulation) fail(a *attempt) {
	if a.abandoned {
		return
	}
	a.abandoned = true
	if s.calls[a.call].patience > requestMax {
		s.lostPatient = true
	}

	if a.number < s.Retries && !s.calls[a.call].cancels {
		s.retried[a.call] = true
		s.at(s.server.now+0.2, func() { s.send(a.call, a.number+1) })
	}
}
