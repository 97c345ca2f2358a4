package gatetest

import (
	"math"
	"math/rand/v2"
)

const (
	requestMax = 10.0      // seconds, like all times here
	memoryMax  = 128 << 20 // for the requests of an instance
	calmTime   = 6.0       // of the usual load, before and after the event
)

// workload is a server, its callers, and one event that disturbs them.
type workload struct {
	Kind       kind
	Width      int     // workers, cores, or the largest batch
	Cost       float64 // of a request, on average
	Fixed      float64 // the cost of a batch
	Spread     string  // of the costs
	Drops      bool    // the server stops working for a caller who has left
	Neighbours bool    // other programs take a varying part of the server
	Instances  int
	Routes     int

	Rate      float64 // the usual requests a second
	Patient   float64 // the share of the callers who wait for any answer
	Patience  float64 // how long the others wait
	Retries   int
	Cancels   float64 // the share of the callers who leave for their own reasons
	CancelAt  float64 // when they do so, on average
	BodyBytes int     // of the largest requests
	Hidden    bool    // a proxy does not pass on that a caller has left

	From, To  float64 // the event
	EventRate float64 // requests a second during the event
	Slowdown  float64 // the factor of the costs during the event
	Pause     float64 // how long the server stops when the event begins
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// between is uniform on a logarithmic scale, and has three digits.
func between(r *rand.Rand, low, high float64) float64 {
	x := low * math.Pow(high/low, r.Float64())
	unit := math.Pow(10, 2-math.Floor(math.Log10(x)))
	return math.Round(x*unit) / unit
}

func generate(r *rand.Rand) workload {
	w := workload{
		Kind:       oneOf(r, waits, workers, cpu, batches),
		Spread:     oneOf(r, "none", "narrow", "narrow", "exponential", "two kinds"),
		Drops:      oneOf(r, false, true),
		Neighbours: oneOf(r, false, false, true),
		Instances:  oneOf(r, 1, 2),
		Routes:     oneOf(r, 1, 1, 2),
		Patient:    oneOf(r, 0, 0, 0.05, 0.5, 1, 1),
		Patience:   oneOf(r, 0.5, 1, 2, 2, 3, 5),
		Retries:    oneOf(r, 0, 1, 2),
		Cancels:    oneOf(r, 0, 0, 0, 0.02, 0.3, 0.75),
		CancelAt:   between(r, 0.03, 0.5),
		BodyBytes:  oneOf(r, 0, 0, 0, 10_000, 500_000),
		Hidden:     oneOf(r, false, false, false, false, true),
		From:       oneOf(r, 0, calmTime, calmTime, calmTime, calmTime, calmTime),
		Slowdown:   1,
	}

	scale := w.chooseServer(r)
	w.Rate = scale * between(r, 0.1, 0.7)
	w.EventRate = w.Rate
	w.chooseEvent(r, scale)
	return w
}

// chooseServer returns the rate to which the load is scaled.
func (w *workload) chooseServer(r *rand.Rand) float64 {
	// With fewer answers in a lane, five seconds are too short to measure anything.
	rate := between(r, 15, 60) * float64(w.Instances*w.Routes)
	switch w.Kind {
	case waits:
		w.Cost = between(r, 0.002, 3)
		return rate
	case workers, cpu:
		w.Width = oneOf(r, 1, 2, 4, 8, 16)
		w.Cost = float64(w.Width) / rate
	case batches:
		w.Fixed = between(r, 0.005, 0.1)
		w.Width = int(math.Ceil(rate * w.Fixed * 3))
		w.Cost = 2 * w.Fixed / float64(w.Width)
	}
	return w.capacity(1)
}

func (w *workload) chooseEvent(r *rand.Rand, scale float64) {
	slowdown := between(r, 1.5, 10)
	if w.Kind == waits {
		slowdown = between(r, 0.1, 6) / w.Cost
	}

	length := 25.0
	switch oneOf(r, "none", "burst", "burst", "slow burst", "slowdown", "pause", "surge", "surge", "surge", "lasting slowdown") {
	case "none":
		w.Rate = scale * between(r, 0.4, 0.79)
		w.EventRate = w.Rate
	case "burst":
		length = between(r, 0.02, 2)
		w.EventRate = w.Rate + scale*between(r, 0.5, 6)/length
	case "slow burst":
		length = between(r, 0.02, 2)
		w.Slowdown = slowdown
		w.EventRate = w.Rate + scale*between(r, 0.5, 6)/length
	case "slowdown":
		length = between(r, 1, 15)
		w.Slowdown = slowdown
	case "pause":
		w.Pause = between(r, 0.3, 8)
		length = w.Pause
	case "surge":
		w.EventRate = scale * oneOf(r, 1.2, 2.5, 4, 4, 10, 10)
	case "lasting slowdown":
		w.Slowdown = between(r, 2, 10)
		w.Cost /= w.Slowdown
		w.Fixed /= w.Slowdown
		w.EventRate = scale * oneOf(r, 2.5, 4, 10)
		w.Rate = min(w.EventRate, scale*w.Slowdown/2)
	}

	// These take longer until the first caller runs out of time.
	buildsSlowly := w.EventRate > 2*scale && w.EventRate < 3*scale
	if length == 25 && (w.Hidden || buildsSlowly) {
		length = 35
	}
	w.To = w.From + length
}

// capacity returns the most requests a second that the server can answer.
func (w *workload) capacity(slowdown float64) float64 {
	speed := 1 / slowdown
	if w.Neighbours {
		speed *= 0.7
	}

	switch w.Kind {
	case waits:
		return math.Inf(1)
	case batches:
		return speed * float64(w.Width) / (w.Fixed + w.Cost*float64(w.Width))
	}
	return speed * float64(w.Width) / w.Cost
}

// usualLatency returns how long a request takes during the event, if there is no backlog.
func (w *workload) usualLatency() float64 {
	if w.Kind == batches {
		return 1.5 * float64(w.Width) / w.capacity(w.Slowdown) // half of the commit before, and its own
	}
	if w.Neighbours {
		return w.Cost * w.Slowdown / 0.7
	}
	return w.Cost * w.Slowdown
}

// call is what one caller wants.
type call struct {
	arrives   float64
	route     int
	instance  int
	cost      float64
	bodyBytes int
	patience  float64
	cancels   bool // it leaves for its own reasons, and does not retry
}

func (w *workload) calls(r *rand.Rand) []call {
	var calls []call
	phases := []struct{ from, to, rate float64 }{{0, w.From, w.Rate}, {w.From, w.To, w.EventRate}, {w.To, w.To + calmTime, w.Rate}}
	for _, phase := range phases {
		for at := phase.from + r.ExpFloat64()/phase.rate; at < phase.to; at += r.ExpFloat64() / phase.rate {
			calls = append(calls, w.call(r, at))
		}
	}
	return calls
}

func (w *workload) call(r *rand.Rand, at float64) call {
	c := call{arrives: at, route: r.IntN(w.Routes), instance: r.IntN(w.Instances), cost: w.Cost, bodyBytes: r.IntN(w.BodyBytes + 1)}

	if w.Kind == waits && at >= w.From && at < w.To {
		c.cost *= w.Slowdown // other servers change their speed
	}

	switch w.Spread {
	case "narrow":
		c.cost *= 0.5 + r.Float64()
	case "exponential":
		c.cost *= min(r.ExpFloat64(), 5)
	case "two kinds":
		c.cost *= oneOf(r, 0.02, 1.49, 1.49)
	}

	switch {
	case r.Float64() < w.Cancels:
		c.cancels = true
		c.patience = w.CancelAt * (0.5 + r.Float64())
	case r.Float64() < w.Patient:
		c.patience = math.Inf(1)
	default:
		c.patience = w.Patience
	}
	return c
}
