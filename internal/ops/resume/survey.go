package resume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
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
}

const stepPromote = "promote the log's database"

func (c *Command) survey(ctx context.Context, countsTasks bool) (*Plan, error) {
	s := &surveyor{Command: c, countsTasks: countsTasks, show: func(string) {}}
	s.Plan = &Plan{Held: []Hold{}, Tasks: []OpenTasks{}, OtherServices: []string{}, Erased: []string{}, Receivers: []string{}, NotChecked: []string{}}
	if countsTasks {
		var stop func()
		s.show, stop = c.Progress(ctx, "looking for holds")
		defer stop()
	}

	err := c.onLog(ctx, func(log *waltz.Client) error {
		s.log = log
		if err := s.addLog(ctx); err != nil {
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

	order := []string{heldDatabase, heldArchive, heldKeys, heldReactions}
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

	// Old servers keep no declarations, which only say more about other services.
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
		promote := func(ctx context.Context, log *waltz.Client) error {
			_, err := identity.Of(log).Promote(ctx)
			return err
		}
		s.add(Hold{What: heldDatabase, Why: "it may be a copy: " + string(verdict.Doubt), Step: stepPromote, end: s.logStep(promote)})
	}
	return s.addArchive(ctx)
}

func (s *surveyor) addArchive(ctx context.Context) error {
	retention, err := s.log.Retention(ctx)
	if err != nil || retention.Archive == "" {
		return err
	}
	report, err := backup.AskServers(ctx, s.log, true)
	if err != nil {
		return err
	}
	if report == nil || report.Undecided {
		s.undecided = report != nil
		s.NotChecked = append(s.NotChecked, s.Complete("the archive, because no running instance has found out yet whether it may write there: see waltz status"))
		return nil
	}
	if report.Conflict == "" {
		return nil
	}

	h := Hold{What: heldArchive, Why: "another copy of the log has written it last"}
	switch token := writerlock.TokenIn(report.Conflict); {
	case token == "":
		h.Why = report.Conflict
		h.Remedy = "keep that archive, and give the log a new, empty one: see waltz cluster retention --help"
	case s.promotes: // the instances then take the archive, and an assignment would find them running
		h.Step = stepPromote
	default:
		h.Step = "assign the archive to this log"
		h.end = func(ctx context.Context) error {
			store, err := s3.Open(retention.Archive)
			if err != nil {
				return err
			}
			return writerlock.Assign(ctx, store, token)
		}
	}
	s.add(h)
	return nil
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

// addOtherServices names the services of the log that this call can't see.
func (s *surveyor) addOtherServices() {
	for _, b := range s.catalog.Others("") {
		if slices.Contains(s.checked, b.Service) {
			continue
		}
		s.NotChecked = xslices.AppendNew(s.NotChecked, fmt.Sprintf("the service %s: run resume for it, too", b.Service))
		if s.promotes && len(b.Reactions) > 0 {
			s.OtherServices = xslices.AppendNew(s.OtherServices, b.Service)
		}
	}
}
