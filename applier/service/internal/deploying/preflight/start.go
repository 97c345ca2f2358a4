package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Start runs the checks for one instance. Only [Start.AwaitRetention] may be called beside other methods.
type Start struct {
	*Candidate
	whole      bool    // Open has learnt that the log discards nothing
	ran        bool    // Open has run its checks
	unfinished []check // the log has not answered them in time
}

// BeforeWrites runs the checks before Open writes anything. It leaves them to [Start.BeforeDeploy] if the
// database can't be read, or has another log or set. The applier then says what is wrong, or adopts a restored log.
func (c *Start) BeforeWrites(ctx context.Context) (err error) {
	if c.whole, err = checkWholeLogSoon(ctx, c.Log); err != nil {
		return err
	}

	f, err := inspect(ctx, c.Candidate, atOpen)
	if err != nil {
		return context.Cause(ctx)
	}
	defer f.close()

	same := func(m viewstate.Mark, p waltz.Partition) bool { return m.Partition == p && m.LogID == c.Log.LogID() }
	if f.own.Opened() && !slices.EqualFunc(f.own.Rows, c.partitions(), same) {
		return nil
	}
	return c.runAll(ctx, f)
}

// BeforeDeploy runs the checks unless they have run.
func (c *Start) BeforeDeploy(ctx context.Context) error {
	if c.ran {
		return nil
	}
	f, err := inspect(ctx, c.Candidate, atOpen)
	if err != nil {
		return err
	}
	defer f.close()
	return c.runAll(ctx, f)
}

func (c *Start) runAll(ctx context.Context, f *inspection) (err error) {
	c.ran = true
	if c.unfinished, err = f.run(ctx, checksFor(atOpen)); err != nil {
		return err
	}
	if err := f.found.Err(); err != nil {
		return err
	}

	c.warn(f.found)
	return nil
}

// repeat runs checks of Open again, and waits for the log. It returns a *model.Stop if they refuse the release.
func (c *Start) repeat(ctx context.Context, checks ...check) error {
	f, err := inspect(ctx, c.Candidate, beforeServing)
	if err != nil {
		return err
	}
	defer f.close()

	if _, err := f.run(ctx, checks); err != nil {
		return err
	}
	if refusal := f.found.Err(); refusal != nil {
		return &model.Stop{Text: refusal.Error()}
	}

	c.warn(f.found)
	return nil
}

func (c *Start) warn(found *findings.List) {
	for _, one := range found.All {
		if one.Level == findings.Warning {
			c.Logger.Once("preflight", one.Text, one.Text)
			c.Logger.Risk(one.Text)
		}
	}
}

// CheckDeployed returns an error unless a candidate is the release that has last become active. So its start
// deploys nothing.
func CheckDeployed(ctx context.Context, c *Candidate) error {
	f, err := inspect(ctx, c, inPlan)
	if err != nil {
		return fmt.Errorf("read the database: %w", err)
	}
	defer f.close()

	if f.serving != f.own || !f.own.Record.Releases.EndsWith(c.Metadata.Release(c.Terms)) {
		return errors.New("this build is not the last one that has served on the database, and the command must not deploy it: " +
			"use the executable and the flags of the running instances, or start an instance of this build first")
	}
	return nil
}
