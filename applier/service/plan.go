package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
)

// Plan says what a release would do if it were started now, and why [Open] would refuse it. It runs the checks of
// Open, and also those that read the whole log. It writes only temporary files, so a user who may only read is enough.
//
// A refusal is part of the plan: see [DeployPlan.OK]. An error means that Plan could not check.
func Plan(ctx context.Context, o Options, all ...Event) (*DeployPlan, error) {
	c, err := newCandidate(ctx, o, all, nil)
	if mistakes, is := errors.AsType[programError](err); is {
		var found findings.List
		if rest := found.Collect(mistakes.error); rest != nil {
			found.Refuse(findings.Service, o.Name, rest)
		}
		return newDeployPlan(&o, &found), nil
	}
	if err != nil {
		return nil, err
	}

	var result *preflight.Result
	err = c.inspect(ctx, all, func() (err error) {
		result, err = preflight.Plan(ctx, c.forChecks())
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("plan service %s: %w", o.Name, err)
	}

	plan := newDeployPlan(c.options, result.Found)
	plan.ServingVersion = result.ServingVersion
	plan.RebuildEvents = result.RebuildEvents
	plan.Databases = result.Databases
	plan.Migrate = result.NeedsOwner
	plan.OldInstances = OldInstances(result.OldInstances)
	plan.Rollback = Rollback(result.Rollback)
	return plan, nil
}
