package admission

import "time"

// wastedMax is the share of wasted work above which a lane is futile.
const wastedMax = 0.9

// departures is what a lane knows of the callers who leave without an answer.
type departures struct {
	longest time.Duration // their longest wait; it falls slowly
	left    time.Time     // when the last one left
	wasted  float64       // the share of the last requests that ran for longer than an answer takes, and got none
}

func (d *departures) noteDeparture(waited time.Duration, now time.Time) {
	d.longest = d.patience(now)
	d.left = now
	blend(&d.longest, waited, 1.0/256)
	d.longest = max(d.longest, waited)
}

// patience returns how long the callers who leave have waited, or 0 if none has left lately.
func (d *departures) patience(now time.Time) time.Duration {
	if now.Sub(d.left) > calmAfter+d.longest {
		return 0
	}
	return d.longest
}

// futile reports whether hardly any running request gets its answer.
func (d *departures) futile() bool { return d.wasted > wastedMax }
