package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	// leasesMax and unattendedMin say for how long a task may be due without a claim. An owner claims
	// twice in a lease, and a standby takes over after one.
	leasesMax, unattendedMin = 3, 15 * time.Second
	// lateMax is for how long a task may be due in a backlog that moves.
	lateMax = 5 * time.Minute
	// behindMax is how many transactions a view may lack before its claims say nothing about the present.
	behindMax = 1000

	laggingOwner = "Its tasks wait, because the tables of the instance that runs it don't answer or lag far behind. Check that instance's database."
)

// suspects has the work that seemed unattended in one check, by its lane. Timers and instants that have
// no task yet are under the partition -1.
type suspects map[reaction.Lane]suspect

type suspect struct {
	identity string
	since    time.Time
	moved    bool // the lane had another suspect before
}

// overdueCheck finds the overdue work of a service. One look can't prove that nobody runs it: a clock
// may be wrong, and a timer may just have been set to the past. So the work must also be seen to stand still.
type overdueCheck struct {
	*tally
	now           time.Time // by the slower of this host's clock and the database's
	before, found suspects
}

func (t *tally) judgeLanes(ctx context.Context, lanes []backlog.State) error {
	ahead, err := aheadOfDatabase(ctx, t.versions[0])
	if err != nil {
		return err
	}
	h := t.history.of(t.view)
	c := overdueCheck{tally: t, now: t.o.now().Add(-ahead), before: h.suspects, found: suspects{}}
	h.suspects = c.found
	byName := map[string][]backlog.State{}
	for _, l := range lanes {
		byName[l.Reaction] = append(byName[l.Reaction], l)
	}

	// Another site may have done the work, and a stopped one has not applied its claims.
	siteStopped := t.hasSite && t.stopped && *t.view.Behind > 0
	for name, r := range t.byName {
		switch {
		case r.Dropped || r.AwaitsRelease || r.Paused:
		case *t.view.Behind > behindMax:
			r.add(Note, "Whether it is overdue is not checked while the service's tables are far behind the log.", "")
		case siteStopped:
			r.add(Note, "Whether it is overdue is not checked while this site is stopped.", "")
		case len(byName[name]) > 0:
			for _, l := range byName[name] {
				c.judgeTasks(r, &l)
			}
			err = cmp.Or(err, c.judgeMissed(ctx, r, &byName[name][0]))
		}
	}
	return err
}

// aheadOfDatabase returns by how much this host's clock is ahead of the database's, or 0.
func aheadOfDatabase(ctx context.Context, x *reaction.Index) (time.Duration, error) {
	asked := time.Now()
	var ms int64
	err := x.Conn.Query(ctx, "SELECT "+x.Dialect.Now(), nil, func(rows sqltable.Scanner) error {
		rows.Next()
		return rows.Scan(&ms)
	})
	return max(0, asked.Sub(time.UnixMilli(ms))), err
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// judgeTasks judges the oldest open task of a lane.
func (c *overdueCheck) judgeTasks(r *Reaction, l *backlog.State) {
	r.ran = r.ran || l.Claim.Owner != "" || l.Claim.Settled > l.Claim.Start
	pace := l.Claim.Pace
	grace := max(unattendedMin, leasesMax*millis(pace.LeaseMS))
	if l.Open == 0 {
		// An instance that searches a long past for the next event looks the same, so this is no proof.
		if uncounted := l.Claim.Filling() && l.More; uncounted && c.now.Sub(l.ClaimedAt) >= grace {
			r.add(Warn, "It is delivering past events, but has recorded no progress recently. It may still be searching the log for its next event. If this lasts, check that an instance runs it, and that the archive answers.", "")
		}
		return
	}

	overdue := c.now.Sub(l.OldestAt) - millis(pace.DelayMS)
	future := l.OldestAt.Sub(c.now) > grace
	stalled := min(overdue, millis(pace.IdleMS)) > max(grace, millis(pace.TimeoutMS))
	// The outcome of a timer is in the partition of its task.
	elsewhere := l.Claim.FollowUp && !strings.HasPrefix(l.Claim.Source, reaction.TimerSource) && len(c.versions[0].Set()) < c.o.Client.Partitions()
	switch {
	case future && pace.DelayMS > 0:
		r.add(Note, "Whether its tasks are due is not known, because the log's clock is ahead.", "")
	case overdue < grace && !future:
	case pace.LeaseMS == 0 && l.Claim.FollowUp:
		r.add(Note, "An earlier release has run it last, which does not tell whether its open tasks are due.", r.listOpen(c.o))
	case elsewhere && l.Claim.Owner != "":
		r.add(Note, "Whether its tasks are overdue is not known, because their outcomes may be in partitions that this database lacks.", "")
	case c.now.Sub(l.ClaimedAt).Abs() >= grace:
		c.watch(r, l.Lane, fmt.Sprint(l.Oldest, l.Claim.Number), overdue)
	case pace.Lagging && stalled:
		r.add(Bad, laggingOwner, "")
	case pace.Lagging:
		r.add(Warn, laggingOwner, "")
	case stalled:
		r.stalled = max(r.stalled, min(overdue, millis(pace.IdleMS)))
	case overdue > millis(pace.TimeoutMS):
		r.late = max(r.late, overdue)
	}
}

// judgeMissed judges the timers or instants of a reaction that have no task.
func (c *overdueCheck) judgeMissed(ctx context.Context, r *Reaction, l *backlog.State) error {
	due, err := backlog.Missed(ctx, c.o.Client, c.versions[0], l.Lane, l.Claim.Source, c.now.Add(-unattendedMin))
	if errors.Is(err, backlog.ErrUnchecked) {
		r.Findings = append(r.Findings, notChecked(checkTimers, fmt.Sprintf("It may be overdue, because %v.", err)))
		return nil
	}
	if due != nil && c.watch(r, reaction.Lane{Reaction: r.Name, Partition: -1}, l.TimerKey(due), c.now.Sub(due.At)) {
		r.late = max(r.late, c.now.Sub(due.At))
	}
	return err
}

// watch counts a lane as unattended once its oldest work has kept its identity for stillMax.
func (c *overdueCheck) watch(r *Reaction, l reaction.Lane, identity string, overdue time.Duration) (moves bool) {
	now := c.o.now()
	s, known := c.before[l]
	if s.identity != identity {
		s = suspect{identity: identity, since: now, moved: known}
	}
	c.found[l] = s
	switch still := now.Sub(s.since); {
	case !r.ran && c.awaitsStart(r):
		r.add(Note, "It is new, and waits for an instance that is starting.", "")
	case still >= stillMax:
		r.Unattended++
		r.overdue = max(r.overdue, overdue, still)
	case !s.moved:
		c.view.watching = true
		r.add(Unknown, "It seems overdue. It is too early to tell whether an instance runs it.", r.listOpen(c.o))
	default:
		return true
	}
	return false
}
