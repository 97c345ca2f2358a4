package reactioncheck

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
)

// Describe tells what the release will do to the reactions. Call it after [Release.CheckFit].
func (r *Release) Describe(ctx context.Context, in *Recorded, now time.Time) error {
	open := r.countOpen(ctx, in, now)
	for _, d := range r.Reactions {
		claim := in.claims[d.Name]
		switch {
		case in.moves(&d) && claim != nil && r.Found.Err() == nil:
			r.tell(findings.Change, d.Name, "moves here from the service %q, with its keys and open tasks", d.MovedFrom)
			r.describeKept(&d, in, openTasks{})
		case in.moves(&d): // CheckFit has reported it
		case !in.has(d.Name):
			r.describeNew(&d)
			if other := in.namesake(ctx, &d); other != "" && !d.FromNowOn && d.Subscription == nil {
				r.tell(findings.Warning, d.Name, namesakeText, other)
			}
		case claim == nil || claim.Fits(d.Name, d.Header, d.Source) != nil: // it is refused
			continue
		default:
			r.describeKept(&d, in, open[d.Name])
			r.describeTimers(ctx, &d, in, now)
			r.describeBeginning(ctx, &d, in)
			if err := r.describeSchedule(ctx, &d, in, now); err != nil {
				return err
			}
			if err := r.describeKinds(ctx, &d, in); err != nil {
				return err
			}
		}
	}
	for _, name := range r.undeclared(in) {
		if r.ignores(name) && r.Dropped(name) {
			continue
		}
		fate := "does not run in this release, and its later causes wait, too"
		if r.ignores(name) {
			fate = in.fateOfIgnored(ctx, name)
		}
		if tasks, counted := open[name]; counted {
			fate += fmt.Sprintf(" (%s)", tasks)
		}
		r.tell(findings.Change, name, "%s", fate)
	}
	return context.Cause(ctx)
}

func (r *Release) tell(level findings.Level, name, format string, args ...any) {
	r.Found.Add(level, findings.Reaction, name, "the reaction "+name+" "+fmt.Sprintf(format, args...))
}

// beginning says from when new reactions and schedules apply.
func (r *Release) beginning() string {
	if r.TakesOver {
		return "at the takeover"
	}
	return "when the first instance serves"
}

func (r *Release) describeNew(d *Declared) {
	past := "does nothing for the past"
	if d.Timers != nil {
		past = "fires for all rows that are overdue"
	} else if d.Subscription != nil && d.Subscription.FromBeginning {
		past = "delivers all past events of its kinds"
	}
	r.tell(findings.Change, d.Name, "is new: it begins %s, and %s", r.beginning(), past)
}

func (r *Release) describeKept(d *Declared, in *Recorded, open openTasks) {
	claim := in.claims[d.Name]
	if d.NewIndex && claim.Source != d.Source {
		r.tell(findings.Change, d.Name, "continues with %s, also for its open tasks", d.Source)
	}
	if pace := claim.Pace; pace.LeaseMS > 0 && pace.DelayMS != d.Delay.Milliseconds() {
		r.tell(findings.Change, d.Name, "changes its delay from %v to %v, also for its open tasks", time.Duration(pace.DelayMS)*time.Millisecond, d.Delay)
	}
	if claim.Stable == nil && d.Subscription == nil {
		r.tell(findings.Change, d.Name, "switches to stable keys %s. Open tasks keep their keys, and the switch stays after a rollback", r.beginning())
	}
	if open.unattended {
		r.warnOfBacklog(d, open.String())
	} else if open.ownerless {
		r.tell(findings.Change, d.Name, "continues with the tasks that no instance has begun yet (%s)", open)
	}
}

func (r *Release) warnOfBacklog(d *Declared, backlog string) {
	if d.Subscription != nil { // it has stopped in order to lose nothing, so a new name is no remedy
		r.tell(findings.Warning, d.Name, "has a backlog that no instance runs (%s), and this release delivers it, up to the first event of a kind that it lacks", backlog)
		return
	}
	r.tell(findings.Warning, d.Name, "has a backlog that no instance runs (%s), and this release will run all of it: "+
		"only if those tasks must never run, give the reaction another name and .FromNowOn(), and add service.Ignore(%q)", backlog, d.Name)
}

// missedMax limits the count of missed timers and instants.
const missedMax = 1000

func (r *Release) describeTimers(ctx context.Context, d *Declared, in *Recorded, now time.Time) {
	if d.Timers == nil || in.Index == nil {
		return
	}
	missed, err := missedTimers(ctx, d, in, now.Add(-unattendedAfter))
	if err != nil { // the tables of another version may lack the column
		r.tell(findings.Unchecked, d.Name, "fires for all rows that are overdue, which could not be counted: %v", err)
	} else if missed.count > 0 {
		r.tell(findings.Warning, d.Name, "has overdue timers that no instance runs (%s), and this release will fire all of them: to skip a timer, clear or move it first", missed)
	}
}

// missedTimers counts the timers before a time that no instance has found.
func missedTimers(ctx context.Context, d *Declared, in *Recorded, before time.Time) (missed openTasks, _ error) {
	timers, err := d.Timers.Read(ctx, in.Index, reactor.Timer{}, missedMax)
	if err != nil {
		return missed, err
	}
	for _, t := range timers {
		if !t.At.Before(before) {
			return missed, nil
		}
		lane := reaction.Lane{Service: in.Service, Reaction: d.Name, Partition: t.Partition}
		tasks, _, err := in.Index.TimerTasks(ctx, lane, &reaction.Due{At: t.At, Row: t.Row}, 0)
		if err != nil {
			return missed, err
		}
		if len(tasks) == 0 {
			missed.oldest = cmp.Or(missed.oldest, t.At)
			missed.count++
		}
	}
	missed.more = len(timers) == missedMax
	return missed, nil
}

func (r *Release) describeSchedule(ctx context.Context, d *Declared, in *Recorded, now time.Time) error {
	was, err := in.schedule(ctx, d)
	if err != nil || was == nil {
		return err
	}
	if c := d.Calendar; !c.Is(was.Expression, was.Zone) {
		r.tell(findings.Change, d.Name, "changes from %q to %q %s. Of the instants that were missed before, those run that both schedules have",
			was.Expression+" "+was.Zone, c.Expression+" "+c.Zone.String(), r.beginning())
		return nil
	}
	missed := openTasks{oldest: d.Calendar.Next(was.After)}
	for at := missed.oldest; !at.After(now) && !missed.more; at = d.Calendar.Next(at) {
		missed.count++
		missed.more = missed.count == missedMax
	}
	if now.Sub(missed.oldest) > unattendedAfter {
		r.warnOfBacklog(d, missed.String())
	}
	return nil
}

// openTasks are the open tasks of a reaction in all partitions.
type openTasks struct {
	count      int
	more       bool
	oldest     time.Time
	unattended bool // some are due, and no instance runs them
	ownerless  bool // some are due in a lane without an owner, if only since a moment
}

func (o openTasks) String() string {
	if o.count == 0 {
		return "no open task"
	}
	atLeast := ""
	if o.more {
		atLeast = "at least "
	}
	return fmt.Sprintf("open tasks: %s%d, the oldest from %s", atLeast, o.count, o.oldest.UTC().Format(time.RFC3339))
}

const (
	// unattendedAfter is how long a task may be due, beyond its owner's lease, before nobody seems to run it.
	unattendedAfter = 15 * time.Second
	// countMax limits the time for counting open tasks.
	countMax = time.Minute
)

// countOpen returns the open tasks by their reactions, as far as the tables have the log.
func (r *Release) countOpen(ctx context.Context, in *Recorded, now time.Time) map[string]openTasks {
	if len(in.names()) == 0 {
		return nil
	}
	const uncounted = "the open tasks of the reactions are not counted: "
	if in.Index == nil {
		r.Found.Add(findings.Unchecked, findings.Service, in.Service, uncounted+"no tables follow the log")
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countMax)
	defer cancel()
	lanes, err := new(backlog.Counter).Count(ctx, in.Log, in.Index)
	if err != nil {
		r.Found.Add(findings.Unchecked, findings.Service, in.Service, uncounted+err.Error())
	}
	all := map[string]openTasks{}
	for _, l := range lanes {
		open := all[l.Reaction]
		if l.Open > 0 && (open.count == 0 || l.OldestAt.Before(open.oldest)) {
			open.oldest = l.OldestAt
		}
		open.count += l.Open
		open.more = open.more || l.More
		open.unattended = open.unattended || l.Open > 0 && unattended(&l, now)
		open.ownerless = open.ownerless || l.Open > 0 && l.Claim.Owner == "" && overdueBy(&l, now) >= 0
		all[l.Reaction] = open
	}
	return all
}

// unattended reports whether a lane's oldest open task is due, and the lane has no owner that lives.
func unattended(l *backlog.State, now time.Time) bool {
	pace := l.Claim.Pace
	overdue := overdueBy(l, now)
	if l.Claim.Owner == "" { // any instance with the reaction would take the lane without waiting for a lease
		return overdue > unattendedAfter
	}
	return min(overdue, now.Sub(l.ClaimedAt)) > unattendedAfter+time.Duration(pace.LeaseMS)*time.Millisecond
}

// overdueBy returns for how long the oldest open task of a lane has been due.
func overdueBy(l *backlog.State, now time.Time) time.Duration {
	return now.Sub(l.OldestAt) - time.Duration(l.Claim.Pace.DelayMS)*time.Millisecond
}
