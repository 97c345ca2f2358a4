// Package pace sizes the steps of background work, so that each step holds its locks only briefly.
package pace

import "time"

// Pace chooses the number of rows for the next step. It starts with Min.
type Pace struct {
	Target   time.Duration // how long a step should take
	Min, Max int           // rows

	rows int
}

// Rows returns how many rows the next step should take.
func (p *Pace) Rows() int { return max(p.rows, p.Min) }

// Took adapts the number of rows to the duration of a full step.
func (p *Pace) Took(d time.Duration) {
	switch {
	case d < p.Target/2:
		p.rows = min(2*p.Rows(), p.Max)
	case d > p.Target:
		p.rows = int(int64(p.Rows()) * int64(p.Target) / int64(d))
	}
}
