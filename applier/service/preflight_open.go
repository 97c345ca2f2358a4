package service

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// startChecks runs the checks of a plan for an instance.
type startChecks struct {
	candidate
	ran bool

	mu         sync.Mutex       // is held by finish
	unfinished []preflightCheck // the log has not answered them in time
}

// beforeWrites runs the checks before Open writes anything. It leaves them to [startChecks.beforeDeploy] if the
// database can't be read, or has another log or set. The applier then says what is wrong, or adopts a restored log.
func (c *startChecks) beforeWrites(ctx context.Context) error {
	f, err := newPreflight(ctx, c.candidate)
	if err != nil {
		return context.Cause(ctx)
	}
	defer f.close()
	same := func(m viewstate.Mark, p waltz.Partition) bool { return m.Partition == p && m.LogID == c.log.LogID() }
	if f.own.Opened() && !slices.EqualFunc(f.own.Rows, c.partitions(), same) {
		return nil
	}
	return c.runAll(ctx, f)
}

// beforeDeploy runs the checks unless they have run.
func (c *startChecks) beforeDeploy(ctx context.Context) error {
	if c.ran {
		return nil
	}
	f, err := newPreflight(ctx, c.candidate)
	if err != nil {
		return err
	}
	defer f.close()
	return c.runAll(ctx, f)
}

func (c *startChecks) runAll(ctx context.Context, f *preflight) (err error) {
	c.ran = true
	if c.unfinished, err = f.run(ctx, preflightChecks()); err != nil {
		return err
	}
	if err := f.found.Err(); err != nil {
		return err
	}
	c.warn(f.found)
	c.adviseEdition(f.found)
	return nil
}

// finish repeats the checks that Open could not finish, and waits for the log. It returns a *model.Stop if they
// refuse the release. After another error, call it again.
func (c *startChecks) finish(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unfinished) == 0 {
		return nil
	}
	f, err := newPreflight(ctx, c.candidate)
	if err != nil {
		return err
	}
	defer f.close()
	f.patient = true
	if _, err := f.run(ctx, c.unfinished); err != nil {
		return err
	}
	if refusal := f.found.Err(); refusal != nil {
		return &model.Stop{Text: refusal.Error()}
	}
	c.warn(f.found)
	c.unfinished = nil
	return nil
}

func (c *startChecks) warn(found *findings.List) {
	for _, one := range found.All {
		if one.Level == findings.Warning {
			c.logger.Once("preflight", one.Text, one.Text)
			c.logger.Risk(one.Text)
		}
	}
}

// adviseEdition logs, in one line, what edition 2 would change for a program of edition 1.
func (c *startChecks) adviseEdition(found *findings.List) {
	if c.rules.Latest() || c.options.migrating {
		return
	}
	changes := []string{"a decision fails if it appends after a read without a lock"}
	if len(c.program.Tables) > 0 {
		changes = append(changes, "an edited function is refused")
	}
	if !c.options.BlockUnknownKinds {
		changes = append(changes, "unknown kinds block the rows that they lock")
	}
	if !c.options.StableEffectKeys && slices.ContainsFunc(c.reactions, func(r *reaction) bool { return r.call != nil }) {
		changes = append(changes, "effects keep their idempotency keys after a restore")
	}
	if len(c.reactions) > 0 {
		changes = append(changes, "new reactions begin at the takeover", "reactions wait after a restore")
	}
	if len(c.program.Reports) > 0 {
		changes = append(changes, "reports over HTTP have the types of the tables' columns")
	}
	if slices.ContainsFunc(c.program.Reports, func(r *model.Report) bool { return plain.WithRollup(r.Query.SQL()) }) {
		changes = append(changes, "on MySQL 9, WITH ROLLUP has its grand total over no rows")
	}
	details := []any{"would_change", strings.Join(changes, "; ")}
	var refused []string
	for _, one := range found.All {
		if one.Edition > 0 {
			refused = xslices.AppendNew(refused, string(one.Part)+" "+one.Name)
		}
	}
	if len(refused) > 0 {
		details = append(details, "would_refuse", strings.Join(refused, ", "))
	}
	c.logger.Info("the service has edition 1: for the safe defaults, set Edition: 2 in its options, and run its plan", details...)
}
