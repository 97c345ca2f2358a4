package peers

import (
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// noteRefusal remembers the result of a renewal. An error that may pass changes nothing.
func (m *Member) noteRefusal(err error) {
	if err == nil {
		m.refused.Store(nil)
	}
	if !Unusable(err) {
		return
	}

	f := retry.Failure{Job: heartbeat.JobPublish, Error: err.Error(), Attempts: 1, Since: time.Now()}
	if errors.Is(err, errors.ErrUnsupported) {
		f.Job = heartbeat.JobReadDeclarations
	}
	if earlier := m.refused.Load(); earlier != nil {
		f.Attempts += earlier.Attempts
		f.Since = earlier.Since
	}
	m.refused.Store(&f)
}

// Describe adds to a heartbeat that the catalog refuses the instance, so that nothing is checked between services.
func (m *Member) Describe(state *heartbeat.State) {
	if f := m.refused.Load(); f != nil {
		state.Failures = append(state.Failures, *f)
	}
}
