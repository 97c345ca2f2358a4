package reactor

import "errors"

// elsewhere is the error of a task that only an instance with other partitions can run.
type elsewhere struct{ error }

func (e elsewhere) Unwrap() error { return e.error }

// Elsewhere returns an error that leaves a task to other instances: the lane is given up for a
// lease. If the task comes back after that, the error is [Final].
func Elsewhere(err error) error { return Final(elsewhere{err}) }

// mustOffer reports whether other instances must get their turn before an error counts.
func (a *Attempt) mustOffer(err error) bool {
	_, is := errors.AsType[elsewhere](err)
	return is && !a.offered
}

// noteOffer is called when the lane has stopped work. If it was given up for other instances, that
// counts for all tasks that are due. So a backlog does not cost a lease for each task.
func (l *lane) noteOffer() {
	if l.offering && !l.owned() {
		for _, t := range l.since(0) {
			t.offered = t.offered || l.dueIn(t) == 0
		}
	}
	l.offering = false
}
