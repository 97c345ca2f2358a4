package app

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/notation"
)

// bindHistory adds the flags of the command history.
func (c *commandLine) bindHistory() {
	var own flag.FlagSet
	own.Var(&c.since, "since", "for history: the first `time` or position, such as 2027-01-31, 2027-01-31T12:00:00Z, 7d or 0:1234")
	own.Var(&c.at, "at", "for history: only print the row at this `time` or position")
	c.override(&own)
}

// moment is a time or a position. It implements flag.Value.
type moment struct {
	text     string           // "" if the flag is missing
	position service.Position // has either only the time, or the rest
	isTime   bool
	misfit   error // a step was in another partition
}

var positionPattern = regexp.MustCompile(`^(0|[1-9]\d*):(0|[1-9]\d*)$`)

func (m *moment) String() string { return m.text }

func (m *moment) Set(text string) (err error) {
	*m = moment{text: text, isTime: !positionPattern.MatchString(text)}
	if m.isTime {
		m.position.Time, err = notation.Time(text, time.Now())
	} else {
		_, err = fmt.Sscanf(text, "%d:%d", &m.position.Partition, &m.position.ID)
	}
	if err != nil {
		return fmt.Errorf("%w; or a position as in 0:1234", err)
	}
	return nil
}

// compare returns -1 for a step before the moment, and 1 for a later step.
func (m *moment) compare(step service.Position) int {
	if m.isTime {
		return step.Time.Compare(m.position.Time)
	}
	if step.Partition != m.position.Partition {
		m.misfit = usage.Errorf("%s is a position in partition %d, and the row is in partition %d: use a position there, or a time as in 2027-01-31T12:00:00Z",
			m.text, m.position.Partition, step.Partition)
	}
	return cmp.Compare(step.ID, m.position.ID)
}

func (p *program) history(ctx context.Context, o service.Options) error {
	since, at := &p.line.since, &p.line.at
	if err := p.checkReached(ctx, at); err != nil {
		return err
	}

	out := historyPrinter{out: escaping{p.stdout}, json: p.line.output == "json", version: o.Version, onlyRow: at.text != ""}

	q := service.HistoryQuery{Table: p.line.args[0], Key: p.line.args[1:], Last: out.onlyRow}
	q.Select = func(step service.Position) bool {
		out.hasEvents = true
		wanted := (since.text == "" || since.compare(step) >= 0) && (at.text == "" || at.compare(step) <= 0)
		return wanted && since.misfit == nil && at.misfit == nil
	}

	var problem error
	for step, err := range service.History(ctx, o, q, p.events...) {
		if err == nil && out.onlyRow && step.Pending {
			err = fmt.Errorf("the tables have not applied the event %s yet: let an instance catch up, or ask for an earlier time", step.Position)
		}
		if err == nil {
			err = out.step(&step)
		}
		if problem = err; problem != nil {
			break
		}
	}

	problem = cmp.Or(since.misfit, at.misfit, problem)
	hasResult := problem == nil || errors.Is(problem, service.ErrInexact)
	if usage.Is(problem) || !hasResult && !out.json {
		return problem
	}
	return errors.Join(problem, out.end(problem))
}

// checkReached refuses a position beyond the log, because nobody knows yet what the row will be there.
func (p *program) checkReached(ctx context.Context, m *moment) error {
	if m.text == "" || m.isTime {
		return nil
	}

	log, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // it was only read

	if int(m.position.Partition) >= log.Partitions() {
		return nil // the first step says in which partition the row is
	}

	ctx, cancel := p.limit(ctx)
	defer cancel()
	end, err := log.HighWaterMark(ctx, m.position.Partition)
	if err != nil {
		return err
	}
	if m.position.ID > end {
		return usage.Errorf("the log has no position %s, because the partition ends at %d:%d: use an earlier position, or leave out --at to see the whole history",
			m.text, m.position.Partition, end)
	}
	return nil
}
