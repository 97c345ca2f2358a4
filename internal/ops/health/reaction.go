package health

import (
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// Reaction is one reaction of a service, summed over its lanes.
type Reaction struct {
	Service    string    `json:"service"`
	Name       string    `json:"name"`
	Open       *int      `json:"open"`       // with the failing ones; null if it is not known
	More       bool      `json:"more"`       // there may be more open ones
	Failing    int       `json:"failing"`    // they will be tried again
	Dead       int       `json:"dead"`       // they wait for an operator
	Unattended int       `json:"unattended"` // lanes that nobody runs
	Dropped    bool      `json:"dropped"`    // the last release ignores it, or the operator says so
	Last       *Task     `json:"last"`       // with the last error, or null
	Tasks      []Task    `json:"tasks"`      // the first dead ones
	Findings   []Finding `json:"advice"`
	// AwaitsRelease says that the log was restored or has lost its tail, and that the reaction waits for an operator.
	AwaitsRelease bool `json:"awaits_release,omitempty"`
	Paused        bool `json:"paused,omitempty"`       // by an operator, in any partition
	Subscription  bool `json:"subscription,omitempty"` // known only with the log

	subscription
	viewpoint
	attempts int           // the most that a failing task has had
	db       string        // the flag that names its database
	overdue  time.Duration // of the oldest task or timer that nobody runs
	stalled  time.Duration // for how long an owner has finished nothing
	late     time.Duration // of the oldest task or timer in a backlog that moves
	lasts    bool          // its failures are more than a few retries
	failsNow bool          // a call has failed recently
	ran      bool          // some lane has had an owner

	awaitsEffects bool   // the command resume has paused it
	resume        string // that command
}

// add adds a finding, unless another lane has caused the same one.
func (r *Reaction) add(level Level, text, command string) {
	f := Finding{Level: level, Text: text, Command: command}
	if level == Unknown {
		f.stage = waiting
	}
	r.Findings = xslices.AppendNew(r.Findings, f)
}

func (r *Reaction) listOpen(o *Options) string {
	return "waltz reaction list --open " + r.db + " " + o.LogFlags + " " + r.selection()
}

// Task is a task that has failed.
type Task struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`    // of the transaction that has caused it
	Error     string          `json:"error"` // "" if no database knows it
	FailedAt  time.Time       `json:"failed_at,omitzero"`
	Retry     string          `json:"retry,omitempty"` // the commands for a dead one
	Discard   string          `json:"discard,omitempty"`
}

// failed notes a failure if it is the latest.
func (r *Reaction) failed(t reaction.Task, f reaction.Failure) {
	if f.Error != "" && (r.Last == nil || f.At.After(r.Last.FailedAt)) {
		r.Last = &Task{Partition: t.Partition, ID: t.ID, Error: Shortened(f.Error), FailedAt: f.At}
	}
}

// selection returns the flags that select the reaction.
func (r *Reaction) selection() string {
	return fmt.Sprintf("--service %s --reaction %s", shell.Quote(r.Service), shell.Quote(r.Name))
}

func (r *Reaction) addTask(t reaction.Task, f reaction.Failure, logFlags string) {
	one := fmt.Sprintf("%s %s %s --partition %d --id %d", r.db, logFlags, r.selection(), t.Partition, t.ID)
	r.Tasks = append(r.Tasks, Task{t.Partition, t.ID, Shortened(f.Error), f.At, "waltz reaction retry " + one, "waltz reaction discard " + one})
}

func (r *Reaction) judge(o *Options) {
	if r.Dropped {
		return
	}
	if r.Subscription {
		defer r.judgeReceiver()
	}
	lastError := ""
	if r.Last != nil {
		lastError = fmt.Sprintf(" The last error: %.300q.", r.Last.Error)
		r.failsNow = r.Failing > 0 && o.now().Sub(r.Last.FailedAt) < recentFailure
	}
	withLog := r.db + " " + o.LogFlags + " " + r.selection()
	if r.Dead > 0 {
		r.add(Bad, fmt.Sprintf("It has %s.%s When the cause is removed, retry all:", counted(r.Dead, "dead-lettered task"), lastError), "waltz reaction retry "+withLog+" --all")
		lastError = ""
	}
	if r.awaitsEffects {
		r.add(Warn, "The command resume has paused it until the open effects have finished. To wait for those, and then let it run:", r.resume)
		r.Findings[len(r.Findings)-1].afterSetback = true
		r.Findings[len(r.Findings)-1].guide = runbook.Resume
	} else if r.Paused {
		r.add(Warn, "An operator has paused it, so its tasks wait."+lastError+" To let them run:", "waltz reaction resume "+withLog)
	} else if r.Subscription && r.Failing > 0 && r.Last != nil {
		r.addBlocked(o, lastError)
	} else if r.Failing > 0 {
		level := Note
		if r.lasts || r.late >= lateMax {
			level = Warn
		}
		r.add(level, fmt.Sprintf("It has %s, which the service tries again.%s", counted(r.Failing, "failing task"), lastError), "waltz reaction list "+r.db+" "+r.selection())
	} else if r.stalled > 0 {
		const text = "An instance has claimed it, but has finished no task for %s, which is more than its Timeout. %s: restart that instance. To see the tasks:"
		cause := "A call may hang"
		if r.hasSite {
			cause = "Its calls may be failing in another site, so run this status with each site's --db. If none has an error, a call may hang"
		}
		r.add(Bad, fmt.Sprintf(text, roughly(r.stalled), cause), r.listOpen(o))
		setStage(r.Findings, waiting)
	} else if r.late >= lateMax && r.filled == r.past {
		const text = "It has a backlog, of which the oldest task has been due for %s. If that time keeps growing, %s. To see the tasks:"
		remedy := "raise its Concurrency"
		if r.Subscription {
			remedy = "send each batch in one call"
		}
		r.add(Warn, fmt.Sprintf(text, roughly(r.late), remedy), r.listOpen(o))
	}
}
