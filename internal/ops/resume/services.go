package resume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// tasksMax limits the open tasks of a service that are counted.
const tasksMax = 100_000

// addServices adds the holds of the services in the database.
func (s *surveyor) addServices(ctx context.Context) error {
	if s.DB == "" {
		return nil
	}
	limited, cancel := s.Limit(ctx)
	defer cancel()
	found, err := servicedb.Find(limited, s.DB)
	if err != nil {
		return err
	}
	for _, skipped := range found.Skipped {
		s.NotChecked = append(s.NotChecked, skipped.String())
	}

	for _, v := range found.Versions {
		unwanted := s.Service != "" && v.Service != s.Service
		if !v.Serving || unwanted {
			continue
		}
		if s.Service == "" && s.catalog.Entry(v.Service).Retired {
			continue
		}

		if err := s.addService(ctx, &v, found.Of(v.Service)); err != nil {
			return err
		}
		s.checked = append(s.checked, v.Service)
	}

	// An empty or a wrong database has no holds either.
	if len(s.checked) == 0 && s.Service != "" {
		return fmt.Errorf("the database has no tables of the service %s: check --db or WALTZ_DB, or start the service first", s.Service)
	}
	if len(s.checked) == 0 && len(s.catalog.Services) > 0 {
		return viewdb.With(s.DB, func(db viewdb.DB) error { return s.addServicesElsewhere(limited, db) })
	}
	return nil
}

// addServicesElsewhere accepts a database that has a view with handlers, but no service. Such a view holds nothing.
func (s *surveyor) addServicesElsewhere(ctx context.Context, db viewdb.DB) error {
	hasView, err := db.State().HasViewWithHandlers(ctx)
	if err != nil {
		return err
	}
	if !hasView {
		return errors.New("the database has no tables of a service or of a view with handlers: check --db or WALTZ_DB, or start the program first")
	}

	for _, b := range s.catalog.Others("") {
		if len(b.Reactions) > 0 || b.HasPersonalData() {
			s.elsewhere = xslices.AppendNew(s.elsewhere, b.Service)
		}
	}
	return nil
}

func (s *surveyor) addService(ctx context.Context, serving *servicedb.Version, versions []servicedb.Version) error {
	limited, cancel := s.Limit(ctx)
	defer cancel()

	// Tables with lost events have stopped, so they know nothing of a hold.
	fits, err := serving.Fit(limited, s.log)
	if err != nil {
		return err
	}
	if worst := viewfit.Worst(fits); worst.Verdict.Foreign() {
		if later := s.successor(serving, versions); later != nil {
			return fmt.Errorf("version %d of %s follows this log, but has not caught up with it: keep it running, and repeat this command once waltz service status shows it as active",
				later.Version, later.Service)
		}
		return fmt.Errorf("the tables of %s don't fit the log: %w; see %s", serving.Service, worst.Err, runbook.ViewMisfit.URL())
	}

	instances, err := servicedb.InstancesOf(limited, versions)
	if err != nil {
		return err
	}
	s.addInstances(serving.Service, slices.DeleteFunc(instances.Beats, func(b heartbeat.Beat) bool { return !b.Alive() }))

	return s.onTasks(ctx, s.log, serving.Service, func(set *tasks.Set) error { return s.addReactions(ctx, set, serving.Service) })
}

// successor returns a version above the serving one that follows the log, or nil.
func (s *surveyor) successor(serving *servicedb.Version, versions []servicedb.Version) *servicedb.Version {
	for _, v := range slices.Backward(versions) {
		if v.Version > serving.Version && len(v.Marks) > 0 && v.Marks[0].LogID == s.log.LogID() {
			return &v
		}
	}
	return nil
}

// onTasks opens the tasks of a service, calls do, and closes them.
func (c *Command) onTasks(ctx context.Context, log *waltz.Client, service string, do func(*tasks.Set) error) error {
	limited, cancel := c.Limit(ctx)
	defer cancel()

	letters, err := servicedb.OpenLetters(limited, c.DB)
	if err != nil {
		return err
	}
	if err := letters.Close(); err != nil {
		return err
	}

	o := tasks.Options{Partition: -1, ID: waltz.None, Limit: c.Limit, Notes: c.Stderr}
	o.LogID = func() (string, error) { return log.LogID(), nil }
	return tasks.With(ctx, letters, letters.Rows(service), o, do)
}

// addInstances adds the holds that only the running instances of a service know.
func (s *surveyor) addInstances(service string, alive []heartbeat.Beat) {
	holds := func(b heartbeat.Beat) bool { return b.Held && len(b.Reactions) > 0 }
	runs := func(b heartbeat.Beat) bool { return !b.Held }
	if slices.ContainsFunc(alive, holds) && !slices.ContainsFunc(alive, runs) {
		s.instancesHold = true
		s.add(Hold{
			What: heldReactions, Service: service, Why: "all running instances hold them",
			Remedy: "restart the instances without --hold-reactions, WALTZ_HOLD_REACTIONS and Options.HoldReactions, and with WALTZ_SITE if their database has a site",
		})
	}
	if s.Keys != nil {
		return
	}

	const remedy = "run the command resume of the service's own executable"
	if slices.ContainsFunc(alive, func(b heartbeat.Beat) bool { return b.KeysHeld }) {
		s.add(Hold{What: heldKeys, Service: service, Why: whyKeys, Remedy: remedy + ", or without package app call personal.Adopt", blocks: true})
	} else if slices.ContainsFunc(s.catalog.Entry(service).Builds, (*contract.Build).HasPersonalData) {
		s.NotChecked = append(s.NotChecked, fmt.Sprintf("the keys of personal data of %s: %s", service, remedy))
	}
}

func (s *surveyor) addReactions(ctx context.Context, set *tasks.Set, service string) error {
	if err := set.CatchUp(ctx, s.log, service); err != nil {
		return err
	}
	standing, err := set.StandingOf(ctx, s.log, service)
	if err != nil {
		return err
	}

	releases := standing.Restored || len(standing.Losses) > 0
	if releases {
		why := "the log was restored"
		if len(standing.Losses) > 0 {
			why = "the log has lost its last transactions"
		}
		release := func(ctx context.Context, log *waltz.Client) error {
			return tasks.Release(ctx, log, service, standing.Partitions, standing.Losses...)
		}
		s.add(Hold{What: heldReactions, Service: service, Why: why, Step: "release the reactions of " + service, end: s.logStep(release)})
	}

	// A pause has its own reason, such as a provider that is down.
	for _, name := range standing.Paused {
		remedy := "run waltz reaction resume" + shell.Flag("service", service) + shell.Flag("reaction", name)
		s.add(Hold{What: heldReactions, Service: service, Why: "an operator has paused " + name, Remedy: remedy})
	}

	resumes := releases || s.promotes
	if resumes {
		for _, l := range standing.Timers {
			s.Timers = xslices.AppendNew(s.Timers, service+"/"+l.Reaction)
			s.toPause = append(s.toPause, l)
			s.timersWait = s.timersWait || !slices.Contains(standing.Paused, l.Reaction)
		}
	}
	s.timersWait = s.timersWait || len(standing.Waiting) > 0

	if !resumes || !s.countsTasks {
		return nil
	}
	s.NewKeys = append(s.NewKeys, xslices.Map(standing.Rekeyed, func(name string) string { return service + "/" + name })...)
	s.Receivers = append(s.Receivers, xslices.Map(standing.Subscriptions, func(name string) string { return service + "/" + name })...)
	return s.countTasks(ctx, set, service, standing)
}

func (s *surveyor) countTasks(ctx context.Context, set *tasks.Set, service string, standing tasks.Standing) error {
	open, err := set.FindOpen(ctx, s.log, tasksMax, s.show)
	if err != nil {
		return err
	}
	s.MoreTasks = s.MoreTasks || open.More

	counts := map[string]int{}
	for _, task := range open.Tasks {
		counts[task.Reaction]++
	}
	for _, name := range standing.Reactions {
		if !slices.Contains(standing.Paused, name) {
			s.Tasks = append(s.Tasks, OpenTasks{Service: service, Reaction: name, Open: counts[name]})
		}
	}
	return nil
}
