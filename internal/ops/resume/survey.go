package resume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// surveyor finds the holds. It changes nothing.
type surveyor struct {
	*Command
	*Plan
	countsTasks bool
	show        func(line string)

	log      *waltz.Client
	catalog  *contract.Catalog
	promotes bool     // the log's database may be a copy
	checked  []string // services

	timersWait    bool // a checked service has timers that the command pauses, or has paused
	instancesHold bool // the instances of a checked service run no reactions, whatever the command does

	// formerArchive shows whether the former production runs. It is nil unless there is a promotion, and this
	// process can read an archive that the log does not write.
	formerArchive backup.Store
}

const stepPromote = "promote the log's database"

func (c *Command) survey(ctx context.Context, countsTasks bool) (*Plan, error) {
	s := &surveyor{Command: c, countsTasks: countsTasks, show: func(string) {}}
	s.Plan = &Plan{
		Held: []Hold{}, Tasks: []OpenTasks{}, OtherServices: []string{}, Erased: []string{}, OtherErasers: []string{},
		Receivers: []string{}, NewKeys: []string{}, Timers: []string{}, NotChecked: []string{},
	}
	if countsTasks {
		var stop func()
		s.show, stop = c.Progress(ctx, "looking for holds")
		defer stop()
	}

	err := c.OnLog(ctx, func(log *waltz.Client) error {
		s.log = log
		if err := s.addLog(ctx); err != nil {
			return err
		}
		if err := s.addArchive(ctx); err != nil {
			return err
		}
		return s.addServices(ctx)
	})
	if err != nil {
		return nil, err
	}
	if err := s.addKeys(ctx); err != nil {
		return nil, err
	}
	s.addOtherServices()
	s.addTimers()
	if s.promotes && s.formerArchive == nil {
		s.NotChecked = append(s.NotChecked, "whether the former production still runs, so stop it before you confirm")
	}
	goesBack := slices.ContainsFunc(s.Held, func(h Hold) bool { return h.automatic() && h.What != heldTimers })
	if goesBack && s.Keys != nil {
		s.NotChecked = append(s.NotChecked, "whether the log has lost erasures, so erase everybody on your own list again before you admit live traffic")
	}

	order := []string{heldDatabase, heldArchive, heldKeys, heldReactions, heldTimers}
	slices.SortStableFunc(s.Held, func(a, b Hold) int { return slices.Index(order, a.What) - slices.Index(order, b.What) })
	return s.Plan, nil
}

func (s *surveyor) add(h Hold) {
	h.Remedy = s.Complete(h.Remedy)
	s.Held = append(s.Held, h)
}

func (s *surveyor) addLog(ctx context.Context) error {
	ctx, cancel := s.Limit(ctx)
	defer cancel()
	bounds, err := s.log.Bounds(ctx, 0)
	if err != nil {
		return err
	}
	if bounds.Sealed {
		return errors.New("the log is sealed, as for a move: use the new log, or if no program has used that, run waltz log unseal")
	}

	// Declarations of a newer format would only say more about other services.
	s.catalog, err = contract.Load(ctx, s.log)
	if errors.Is(err, errors.ErrUnsupported) {
		s.catalog = &contract.Catalog{}
	} else if err != nil {
		return err
	}

	verdict, err := identity.Of(s.log).Read(ctx)
	if err != nil {
		return err
	}
	if s.promotes = verdict.Unconfirmed(); s.promotes {
		s.add(Hold{What: heldDatabase, Why: "it may be a copy: " + string(verdict.Doubt), Step: stepPromote, end: s.promote})
		if verdict.Record.Policy == identity.Hold { // otherwise they run already
			s.addTimersOfLog()
		}
	}
	return nil
}

// promote must itself look for the former production, because a promoted database outranks that in all later steps.
func (s *surveyor) promote(ctx context.Context) error {
	if s.formerArchive != nil {
		if err := writerlock.CheckStopped(ctx, s.formerArchive); err != nil {
			return err
		}
	}
	return s.logStep(func(ctx context.Context, log *waltz.Client) error {
		_, err := identity.Of(log).Promote(ctx)
		return err
	})(ctx)
}

// whyKeys is the only reason for a hold of the keys.
const whyKeys = "the table of keys belongs to another log, or to another copy of this log, so erasures destroy no key"

func (s *surveyor) addKeys(ctx context.Context) error {
	if s.Keys == nil {
		return nil
	}
	held, people, err := s.Keys.Waiting(ctx)
	if err != nil {
		return fmt.Errorf("check the keys of personal data: %w", err)
	}

	if held {
		s.add(Hold{What: heldKeys, Service: s.Service, Why: whyKeys, Step: "adopt the table of keys", end: s.Keys.Adopt})
		s.Erased = append(s.Erased, people...)
	}
	return nil
}

// addOtherServices names the services of the log whose reactions or keys this call can't see.
func (s *surveyor) addOtherServices() {
	for _, b := range s.catalog.Others("") {
		keysChecked := s.Keys != nil && b.Service == s.Service
		if s.promotes && b.HasPersonalData() && !keysChecked {
			s.OtherErasers = xslices.AppendNew(s.OtherErasers, b.Service)
		}
		if slices.Contains(s.checked, b.Service) {
			continue
		}
		if s.promotes && len(b.Reactions) > 0 {
			s.OtherServices = xslices.AppendNew(s.OtherServices, b.Service)
		}

		// A call with a database is for its services only. A call without one must not pass for a check of all.
		unknown := Hold{What: heldReactions, Service: b.Service, Why: "not known without the service's database", Remedy: "set --db or WALTZ_DB"}
		if len(b.Reactions) == 0 {
			unknown.What = heldKeys
		}
		if canBeHeld := len(b.Reactions) > 0 || b.HasPersonalData(); s.DB != "" || !canBeHeld {
			s.NotChecked = xslices.AppendNew(s.NotChecked, fmt.Sprintf("the service %s: run resume for it, too", b.Service))
		} else if !slices.ContainsFunc(s.Held, unknown.concernsSame) {
			s.add(unknown)
		}
	}
}
