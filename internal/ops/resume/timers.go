package resume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// chainMax is how many reactions may follow each other before the timers run: a payment's result may cause a
// follow-up, and only that may cancel the timer.
const chainMax = 8

// isTimer reports whether time starts the tasks of a reaction. Earlier releases do not publish the field Timer. Their
// schedules and timers in columns are still recognized, because no kind of event causes them.
func isTimer(r contract.Reaction) bool { return r.Timer || r.Kind == reaction.NoHeader }

// addTimersOfLog adds the timers of all services to those that are paused, because a promotion lets all of them run.
func (s *surveyor) addTimersOfLog() {
	for _, b := range s.catalog.Others("") {
		for _, r := range b.Reactions {
			if !isTimer(r) || !b.Served {
				continue
			}

			s.Timers = xslices.AppendNew(s.Timers, b.Service+"/"+r.Name)
			for _, p := range partset.All(s.log.Partitions()) {
				s.toPause = append(s.toPause, reaction.Lane{Service: r.First, Reaction: r.Name, Partition: p})
			}
		}
	}
}

// addTimers adds the last step, which lets the timers of the checked services run.
func (s *surveyor) addTimers() {
	s.timersOfOthers = slices.DeleteFunc(slices.Clone(s.Timers), func(timer string) bool {
		return slices.ContainsFunc(s.checked, func(service string) bool { return strings.HasPrefix(timer, service+"/") })
	})

	h := Hold{What: heldTimers, Why: "they must not fire before the open effects have finished"}
	switch {
	case s.KeepTimersPaused && !s.countsTasks: // the step is done, and has left the timers as it should
		return
	case !s.timersWait && !s.KeepTimersPaused, len(s.checked) == 0:
		return
	case s.instancesHold:
		h.Remedy = "run resume again when the instances run their reactions"
	case s.KeepTimersPaused:
		h.Step = "wait for the open effects"
		h.end = func(ctx context.Context) error { return s.awaitEffects(ctx, nil) }
	default:
		h.Step = "wait for the open effects, and then let the timers run"
		h.end = s.releaseTimers
	}
	s.add(h)
}

// effectsOfOthers returns, for each service that this call does not check, the reactions that timers must not overtake.
func (s *surveyor) effectsOfOthers() map[string][]string {
	effects := map[string][]string{}
	for _, b := range s.catalog.Others("") {
		if !b.Served || slices.Contains(s.checked, b.Service) || s.catalog.Entry(b.Service).Retired {
			continue
		}
		for _, r := range b.Reactions {
			if !isTimer(r) {
				effects[b.Service] = xslices.AppendNew(effects[b.Service], r.Name)
			}
		}
	}
	return effects
}

// awaitEffects waits for the open effects of the checked services and of some others, and for the reactions to their results.
func (s *surveyor) awaitEffects(ctx context.Context, others map[string][]string) error {
	limit := cmp.Or(s.EffectsMax, 2*time.Minute)
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	last := "looking for open effects"
	show, stop := s.Progress(ctx, last)
	defer stop()
	services := slices.Concat(s.checked, slices.Sorted(maps.Keys(others)))
	waits := xslices.Map(services, func(service string) *tasks.EffectsWait {
		return &tasks.EffectsWait{Service: service, Declared: others[service], Status: func(line string) {
			last = line
			show(line)
		}}
	})

	var awaited string
	err := s.OnLog(ctx, func(log *waltz.Client) error {
		for _, w := range slices.Repeat(waits, chainMax) {
			awaited = w.Service
			if err := s.awaitOne(limited, log, w); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		return nil
	}

	if errors.Is(limited.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("still %s after %v", last, limit)
	}
	if others[awaited] != nil {
		return fmt.Errorf("%w, so the timers stay paused: check that an instance of %s runs, and see its reaction list", err, awaited)
	}
	return fmt.Errorf("%w, so the timers stay paused: see %s", err, s.Complete("waltz reaction list"))
}

// awaitOne waits for the effects of one service. Those of another database are read from the view of a checked service.
func (s *surveyor) awaitOne(ctx context.Context, log *waltz.Client, w *tasks.EffectsWait) error {
	if slices.Contains(s.checked, w.Service) {
		return s.onTasks(ctx, log, w.Service, func(set *tasks.Set) error { return w.Await(ctx, set, log) })
	}
	return s.onTasks(ctx, log, s.checked[0], func(set *tasks.Set) error {
		set.SeeThrough(w.Service, s.checked[0])
		return w.Await(ctx, set, log)
	})
}

// releaseTimers waits for the effects of all services, because one's payment may cancel another's timer. Then it
// lifts the pauses that are still this command's own.
func (s *surveyor) releaseTimers(ctx context.Context) error {
	if err := s.awaitEffects(ctx, s.effectsOfOthers()); err != nil {
		return err
	}

	return s.logStep(func(ctx context.Context, log *waltz.Client) error {
		var lanes []reaction.Lane
		for _, service := range s.checked {
			err := s.onTasks(ctx, log, service, func(set *tasks.Set) error {
				standing, err := set.StandingOf(ctx, log, service)
				lanes = slices.AppendSeq(lanes, maps.Keys(standing.Waiting))
				return err
			})
			if err != nil {
				return err
			}
		}
		return tasks.Unpause(ctx, log, lanes)
	})(ctx)
}
