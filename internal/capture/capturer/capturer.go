// Package capturer copies tables of a PostgreSQL database into a log, and follows their changes.
package capturer

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/waltz"
)

// Capturer writes the records of one capture. Its methods may be called concurrently.
type Capturer struct {
	options Options
	started chan struct{}
}

// New checks the options. It does no I/O.
func New(o Options) (*Capturer, error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	return &Capturer{options: o, started: make(chan struct{})}, nil
}

// Run captures until ctx ends, and then returns nil. Call it once.
//
// If the log has nothing of this capture yet, Run returns any problem of the set-up or of the needs before it
// changes the source. Later it retries whatever may pass, and [Capturer.Status] says why.
func (c *Capturer) Run(ctx context.Context) error { return errors.ErrUnsupported }

// Started is closed when the log has a manifest for this capturer's needs, or when the capturer stands by
// or retries for the first time.
func (c *Capturer) Started() <-chan struct{} { return c.started }

// Status returns what the capturer is doing. It does no I/O.
func (c *Capturer) Status() Status { return Status{} }

// Needed returns the lowest ID in [capture.Partition] that the capture still needs: that of the newest
// manifest, or the beginning of an unfinished transaction or copy. It is 0 until the capturer has read the log.
func (c *Capturer) Needed() waltz.ID { return 0 }
