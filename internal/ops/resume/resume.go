// Package resume is the command that says "this is production now", for waltz and for a service's own executable.
//
// It stores nothing of its own. It asks each owner of a hold, and ends the holds with the operations of waltz log
// promote, waltz backup assign, keys adopt and waltz reaction release. So a second call continues a killed one.
//
// That order matters. The promotion is first, because a copy may take neither the archive nor the keys. It refuses
// while the former production writes an archive that this process can read, and otherwise the plan says that nothing
// checks. Without a promotion, the next two steps refuse while the former production runs, so they come before the
// release, which can't be undone.
//
// A timer that is overdue needs no network call, so it would overtake the effect whose result had cancelled it before
// the log went back. So the timers are paused before all steps, and the last step waits for the effects. The log says
// which pauses are the command's own: see Switch in package reaction.
package resume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/text/prompt"
	"github.com/waltz-log/waltz/waltz"
)

// Help describes the command in both programs.
const Help = `Say that this is production now, after a restore, a dump or a failover that has lost
events. The command lists all that is held and why, and says what will follow: the tasks
that will run, the people who will be erased, and the receivers that may have too much.

It can't be undone. First stop the former production, start the service, send the lost
requests again, and discard the open tasks that must not run. Never resume a trial.

After your confirmation, it promotes the log's database, assigns the archive, adopts the
keys of personal data, and releases the reactions, as far as each is needed. It stops at
the first step that it can't do. You can repeat it, also after a kill. Only the service's
own executable can adopt the keys.

Timers stay paused until the open effects of all services have finished, so that no
deadline overtakes a payment. If the effects need more than two minutes, run the command
again. With several services, first run it for each with --keep-timers-paused, and then
for each without.

The exit code is 1 while anything stays held, also without a confirmation.`

// YesUsage describes the flag --yes.
const YesUsage = "end the holds without asking; without it, the command asks at a terminal, and otherwise only lists"

// NewKeysUsage describes the flag --accept-new-keys.
const NewKeysUsage = "continue although resent requests from before the switch to stable keys get new idempotency keys"

// KeepTimersUsage describes the flag --keep-timers-paused.
const KeepTimersUsage = "leave the timers paused for a later resume, so that the effects of other services can finish first"

// Command is one call. Only DB, Service, Keys, the durations and Stdin may be missing.
type Command struct {
	DB      string // the address of the services' database
	Service string // "" for all of that database
	Keys    *Keys
	Yes     bool
	// AcceptNewKeys continues in spite of [Plan.NewKeys].
	AcceptNewKeys bool
	// KeepTimersPaused ends the call when the open effects have finished. The paused timers then don't count as held.
	KeepTimersPaused bool
	// EffectsMax limits the wait for the open effects. The default is 2 minutes.
	EffectsMax time.Duration
	// NoticeMax limits each wait for the instances. The default is 45 seconds: an instance tries its archive every 5,
	// and then watches the last writer for up to 30.
	NoticeMax time.Duration

	// Its Dial is called for each step, because Keys opens the log, too, and a process may open it only once.
	taskcmd.Program
	Stdin io.Reader
}

// Keys is what only the program of a service with personal data can do.
type Keys struct {
	// Waiting reports whether the table of keys belongs to another log, and whose erasures wait for that reason.
	Waiting func(context.Context) (held bool, people []string, _ error)
	Adopt   func(context.Context) error
}

// Result is what the command prints with --output json.
type Result struct {
	*Plan
	Done      []Hold `json:"done"` // whose step has succeeded
	StillHeld []Hold `json:"still_held"`
}

// Run carries out the command. It returns an error while anything stays held.
func (c *Command) Run(ctx context.Context) error {
	plan, err := c.survey(ctx, true)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	c.printf("%s", plan)

	result := Result{Plan: plan, Done: []Hold{}, StillHeld: plan.Held}
	err = c.carryOut(ctx, &result)
	if c.JSON {
		err = errors.Join(err, json.NewEncoder(c.Stdout).Encode(result))
	}
	if err != nil {
		return err
	}

	if len(result.StillHeld) > 0 {
		return errors.New("something stays held: remove its cause, and run resume again")
	}
	if len(plan.elsewhere) > 0 {
		c.printf("nothing is held here, but these services may be, so run resume with the database of each: %s\n", strings.Join(plan.elsewhere, ", "))
		return nil
	}
	if c.KeepTimersPaused {
		c.printf("only timers may still be held: when you have done this for every service, run resume for each without --keep-timers-paused\n")
		return nil
	}
	if others := plan.timersOfOthers; len(others) > 0 {
		c.printf("nothing is held here, but these timers stay paused until you run resume for their services: %s\n", strings.Join(others, ", "))
		return nil
	}
	c.printf("nothing is held\n")
	return nil
}

func (c *Command) carryOut(ctx context.Context, r *Result) error {
	if !slices.ContainsFunc(r.Held, Hold.automatic) {
		return nil
	}
	if len(r.NewKeys) > 0 && !c.AcceptNewKeys {
		return fmt.Errorf("nothing was changed: resent requests from before the switch to stable keys get new idempotency keys in %s: "+
			"discard the open tasks that providers have done, and run resume again with --accept-new-keys", strings.Join(r.NewKeys, ", "))
	}
	if !c.Yes && !c.confirmed(ctx) {
		return errors.New("nothing was changed: if this is production, and you have checked the open tasks, run resume again with --yes")
	}

	if len(r.toPause) > 0 {
		pause := c.logStep(func(ctx context.Context, log *waltz.Client) error { return tasks.PauseForEffects(ctx, log, r.toPause) })
		if err := pause(ctx); err != nil {
			return fmt.Errorf("pause the timers: %w; no later step was done, so remove the cause, and run resume again", err)
		}
	}

	for i, h := range r.Held {
		if h.end == nil {
			continue
		}
		if earlier := xslices.FindPointer(r.Held[:i], func(h Hold) bool { return h.blocks }); earlier != nil {
			return fmt.Errorf("%s: this step must wait for the %s, so %s; then run resume again", h.Step, earlier.What, earlier.Remedy)
		}
		if err := h.end(ctx); err != nil {
			return fmt.Errorf("%s: %w; no later step was done, so remove the cause, and run resume again", h.Step, err)
		}
		r.Done = append(r.Done, h)
		r.StillHeld = slices.DeleteFunc(slices.Clone(r.StillHeld), func(other Hold) bool { return other.String() == h.String() })
		c.printf("done: %s\n", h.Step)
	}

	held, err := c.awaitEnd(ctx)
	if err != nil {
		return fmt.Errorf("all steps are done, but their result is not known: %w", err)
	}
	r.StillHeld = held
	c.printf("%s", section("still held", held, Hold.String))
	return nil
}

// awaitEnd returns what is held once the instances have noticed the steps.
func (c *Command) awaitEnd(ctx context.Context) (held []Hold, _ error) {
	_, stop := c.Progress(ctx, "waiting for the instances")
	defer stop()

	err := c.await(ctx, func() (bool, error) {
		plan, err := c.survey(ctx, false)
		if err != nil {
			return false, err
		}
		held = plan.Held
		return !slices.ContainsFunc(held, Hold.automatic), nil
	})
	return held, err
}

// await asks until the answer is yes, or until NoticeMax has passed, which is not an error.
func (c *Command) await(ctx context.Context, ask func() (bool, error)) error {
	deadline := time.Now().Add(cmp.Or(c.NoticeMax, 45*time.Second))
	for {
		yes, err := ask()
		if yes || err != nil || time.Now().After(deadline) {
			return err
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// confirmed asks the operator, if there is one at a terminal.
func (c *Command) confirmed(ctx context.Context) bool {
	const question = "This can't be undone. If this is production, and you have checked the open tasks, type yes: "
	return !c.JSON && prompt.Yes(ctx, c.Stdin, c.Stderr, question)
}

func (c *Command) printf(format string, args ...any) {
	if !c.JSON {
		fmt.Fprintf(c.Stdout, format, args...)
	}
}

// logStep returns a step that changes the log, within the time limit.
func (c *Command) logStep(do func(context.Context, *waltz.Client) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return c.OnLog(ctx, func(log *waltz.Client) error {
			ctx, cancel := c.Limit(ctx)
			defer cancel()
			return do(ctx, log)
		})
	}
}
