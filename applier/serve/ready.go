package serve

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/httpserver"
	"github.com/waltz-log/waltz/waltz"
)

// Log is the part of a *waltz.Client that [Readiness] needs.
type Log interface {
	Partitions() int
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
}

// View is the part of an *applier.Applier that [Readiness] needs.
type View interface {
	Status() []applier.PartitionStatus
}

// Readiness tells a load balancer whether an instance should get requests. A view that is far behind the log, as
// during a rebuild, would answer with old rows. Log and View are required. Its methods may be called concurrently.
type Readiness struct {
	Log  Log
	View View
	// BehindMax is how many transactions a partition may lack once it has caught up. Below 0, any lag is ready.
	// By default, [applier.PartitionStatus.FarBehind] decides, as for services.
	BehindMax int64

	draining atomic.Bool

	mu sync.Mutex
	// least is the lowest mark that each partition must have. At first it is the log's mark at the first check.
	// Later it is the highest mark that the view has reached, because a view with a lower one is being rebuilt.
	least []waltz.ID
}

// Drain makes all further checks fail.
func (r *Readiness) Drain() { r.draining.Store(true) }

// ServeHTTP answers with status 200 if [Readiness.Check] succeeds, and otherwise with 503 and the reason.
func (r *Readiness) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if err := r.Check(request.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = httpserver.WriteJSON(w, http.StatusOK, map[string]bool{"ready": true}) // that value can be encoded
}

// Check returns nil if the log answers, and the view follows it. Its errors have no values of rows.
func (r *Readiness) Check(ctx context.Context) error {
	if r.draining.Load() {
		return errors.New("this instance is shutting down")
	}

	ends := make([]waltz.ID, r.Log.Partitions())
	for _, s := range r.View.Status() {
		end, err := r.Log.HighWaterMark(ctx, s.Partition)
		if err != nil {
			return errors.New("the log can't be reached")
		}
		ends[s.Partition] = end
	}
	return r.CheckView(ends)
}

// CheckView is the part of Check that judges the view. It is for a program that asks the log itself. ends has the
// log's high-water marks by partition, or is nil if the log has not answered.
func (r *Readiness) CheckView(ends []waltz.ID) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.least == nil {
		r.least = slices.Clone(ends)
	}

	var errs []error
	for _, s := range r.View.Status() {
		errs = append(errs, checkState(s))
		behind := r.checkMarkLocked(s, ends)
		if s.State != applier.StateWaiting { // the wait is the reason why it is behind
			errs = append(errs, behind)
		}
	}
	return errors.Join(errs...)
}

func checkState(s applier.PartitionStatus) error {
	switch s.State {
	case applier.StateStarting, applier.StateApplying, applier.StateStandingBy:
		return nil
	case applier.StateWaiting:
		return errors.New(s.Fault.Text)
	default:
		return fmt.Errorf("partition %d is %s since %s %s", s.Partition, s.State, s.Since.UTC().Format(time.RFC3339), s.Fault.Code)
	}
}

func (r *Readiness) checkMarkLocked(s applier.PartitionStatus, ends []waltz.ID) error {
	if r.least == nil { // the log has never answered
		return nil
	}

	mark, least := s.HighWaterMark, r.least[s.Partition]
	if ends != nil { // the log may have lost its tail
		least = min(least, ends[s.Partition])
	}
	r.least[s.Partition] = max(mark, least)
	if mark < least {
		return fmt.Errorf("partition %d of the view is being rebuilt: it shows %d of %d transactions", s.Partition, mark+1, least+1)
	}

	if ends != nil && r.tooFar(s, ends[s.Partition]) {
		return fmt.Errorf("partition %d of the view is %d transactions behind the log", s.Partition, ends[s.Partition]-mark)
	}
	return nil
}

func (r *Readiness) tooFar(s applier.PartitionStatus, end waltz.ID) bool {
	if r.BehindMax == 0 {
		return s.FarBehind(end)
	}
	return r.BehindMax > 0 && int64(end-s.HighWaterMark) > r.BehindMax
}
