package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
)

// Plan says what a release would do if it were started now, and why [Open] would refuse it. It runs the checks of
// Open, and also those that read the whole log. It writes nothing, so a user who may only read is enough.
//
// A refusal is part of the plan: see [DeployPlan.OK]. An error means that Plan could not check.
func Plan(ctx context.Context, o Options, all ...Event) (*DeployPlan, error) {
	var plan *DeployPlan
	err := withPreflight(ctx, o, all, func(f *preflight) (err error) {
		if plan, err = f.plan(ctx); err != nil {
			return fmt.Errorf("plan service %s: %w", o.Name, err)
		}
		return nil
	})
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
	return plan, nil
}

func (f *preflight) plan(ctx context.Context) (*DeployPlan, error) {
	err := checkSite(ctx, f)
	if err == nil && f.found.Err() == nil { // otherwise the tables say nothing about this log
		_, err = f.run(ctx, preflightChecks())
	}
	if err != nil {
		return nil, err
	}
	plan := newDeployPlan(f.options, f.found)
	if f.serving != nil {
		plan.ServingVersion = f.serving.Number
	}
	if plan.Accepted {
		plan.Migrate = f.needsOwner
		plan.OldInstances, plan.Rollback, err = f.outlook(ctx)
	}
	return plan, err
}

// withPreflight connects to the log and reads the databases, for a caller that starts no instance.
func withPreflight(ctx context.Context, o Options, all []Event, use func(*preflight) error) error {
	c, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return err
	}
	c.life = ctx
	f, err := newPreflight(ctx, c)
	if err != nil {
		return errors.Join(fmt.Errorf("read the database of service %s: %w", o.Name, err), c.log.Close())
	}
	defer f.close()
	f.thorough = true
	f.patient = true
	return errors.Join(use(f), c.log.Close())
}
