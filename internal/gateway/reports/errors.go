package reports

import (
	"context"
	"errors"
	"net/http"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
)

func behind(view viewread.Status, format string, args ...any) *problem.Problem {
	return problem.New(http.StatusServiceUnavailable, "behind", format, args...).With("marks", view.Marks)
}

func notForDecisions(cause error) *problem.Problem {
	return problem.New(http.StatusConflict, "not-for-decisions", "%v", cause)
}

// noReport is the same for a view that is missing and one that is not served. It suggests no name,
// because the caller may lack the role for that.
func noReport(source, view string) *problem.Problem {
	return problem.NotFound("the gateway serves no report %.150q: %s lists those that you may read, and in waltz gateway, the flag --report adds one", source+"/"+view, Path)
}

func problemOf(err error) *problem.Problem {
	if p, is := errors.AsType[*problem.Problem](err); is {
		return p
	}
	return problem.New(http.StatusInternalServerError, "internal", "%v", err)
}

// explain returns the answer for an error of the reader. The database's own message may have addresses
// and the names of other views, so only the operator gets it.
func (s *source) explain(err error, view string) *problem.Problem {
	if p, is := errors.AsType[*problem.Problem](err); is {
		return p
	}
	name := s.from.Name
	switch {
	case errors.Is(err, viewread.ErrNoView):
		return noReport(name, view)
	case errors.Is(err, viewread.ErrQuery), errors.Is(err, viewread.ErrCursor):
		return problem.Invalid("%v", err)
	case errors.Is(err, viewread.ErrTooLarge):
		return problem.New(http.StatusRequestEntityTooLarge, "too-large", "%v", err)
	case errors.Is(err, viewread.ErrNoVersion) && s.from.Service:
		return problem.New(http.StatusServiceUnavailable, "not-built", "no database of the gateway has the service %s yet: start the service, and try again", name)
	case errors.Is(err, viewread.ErrNoVersion):
		return problem.New(http.StatusServiceUnavailable, "not-built", "the sink %s has no active version yet: start it with waltz sink run, and try again", name)
	case errors.Is(err, viewread.ErrBroken):
		return problem.New(http.StatusConflict, "broken", "%v", err)
	case errors.Is(err, viewread.ErrUnfit):
		return notForDecisions(err)
	case errors.Is(err, viewread.ErrWrongRows):
		return problem.Unavailable("%v", err)
	case errors.Is(err, viewread.ErrOtherLog):
		return problem.New(http.StatusConflict, "diverged", "%v", err)
	case errors.Is(err, viewread.ErrStopped):
		return problem.New(http.StatusConflict, "stopped", "%v", err)
	case errors.Is(err, viewread.ErrBehind):
		return problem.New(http.StatusServiceUnavailable, "behind", "%v", err)
	case errors.Is(err, viewread.ErrClosed), errors.Is(err, context.Canceled):
		return problem.Unavailable("the gateway has closed the database of %s: try again", name)
	}
	s.warnings.Do(func() { s.log.Warn("a report can't be read", "name", name, "error", err) })
	if errors.Is(err, viewread.ErrSlow) || errors.Is(err, context.DeadlineExceeded) {
		return problem.Unavailable("the read of %s has taken too long: try again, or filter by columns that have an index", name)
	}
	return problem.Unavailable("the reports of %s can't be read now: try again; the gateway's log output has the cause", name)
}
