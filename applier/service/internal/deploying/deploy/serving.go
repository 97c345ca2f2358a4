package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// emptyWait is how long a start waits to learn how long the log is.
const emptyWait = time.Second

// planServing notes that new tables must catch up with the log before their version serves.
func (d *deployment) planServing(ctx context.Context, p *plan) {
	if d.preview == nil && p.was == "" && !p.applied {
		p.record.Building = d.backlog(ctx) > 0
		if !p.record.Building && d.Version == 1 {
			p.record.OriginalReactions = slices.Clone(d.ReactionNames)
		}
	}
	p.record.OriginalReactions = slices.DeleteFunc(p.record.OriginalReactions, func(name string) bool {
		return !slices.Contains(d.ReactionNames, name)
	})
	d.building = p.record.Building
}

// backlog returns how many transactions the tables lack. If the log does not answer in time, that is at least 1.
func (d *deployment) backlog(ctx context.Context) (sum waltz.ID) {
	ctx, cancel := context.WithTimeout(ctx, emptyWait)
	defer cancel()
	for _, p := range d.Set.In(d.Partitions) {
		end, err := d.Log.HighWaterMark(ctx, p)
		if err != nil {
			return sum + 1
		}
		sum += end - d.past.marks[p]
	}
	return sum
}

// Building reports whether the version had not served yet when the program started.
func (m *Metadata) Building() bool { return m.building }

// Read returns the metadata of a snapshot. The caller owns it.
func (m *Metadata) Read(ctx context.Context, v model.View) (*registry.Record, error) {
	return m.load(ctx, v.Conn())
}

// Stored is like [Metadata.Read], in a snapshot of its own.
func (m *Metadata) Stored(ctx context.Context, tables *store.Store) (r *registry.Record, err error) {
	err = tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
		r, err = m.Read(ctx, v)
		return err
	})
	return r, err
}

// Inspect calls look with the metadata of a snapshot, and parses the metadata only if it has changed. look must
// neither change nor keep the record.
func (m *Metadata) Inspect(ctx context.Context, v model.View, look func(*registry.Record) error) error {
	text, err := m.read(ctx, v.Conn())
	if err != nil {
		return err
	}
	return m.inspect(text, look)
}

// poll is like Inspect, for a job that also runs while the instance is idle. The database sends the metadata only
// if it has changed.
func (m *Metadata) poll(ctx context.Context, tables *store.Store, look func(*registry.Record) error) error {
	m.mu.Lock()
	known := m.text
	m.mu.Unlock()

	return tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
		text, err := viewstate.On(v.Conn(), m.Dialect).RefreshMetadata(ctx, m.Service, known)
		if err != nil {
			return err
		}
		return m.inspect(text, look)
	})
}

func (m *Metadata) inspect(text string, look func(*registry.Record) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.parseLocked(text); err != nil {
		return err
	}
	return look(m.parsed)
}

// Edit locks all high-water marks until tx ends, and stores what change makes of the metadata.
func (m *Metadata) Edit(ctx context.Context, tx model.View, change func(*registry.Record) error) error {
	return Edit(ctx, viewstate.On(tx.Conn(), tx.Dialect), m.Service, change)
}

// Edit is like [Metadata.Edit], for a caller that runs no instance.
func Edit(ctx context.Context, state viewstate.Store, service string, change func(*registry.Record) error) error {
	if err := state.LockMarks(ctx, viewstate.Service(service)); err != nil {
		return err
	}
	if err := state.LockMetadata(ctx, service); err != nil {
		return err
	}
	was, err := state.Metadata(ctx, service)
	if err != nil {
		return err
	}
	r, err := registry.Parse(was)
	if err == nil {
		err = change(r)
	}
	if err != nil || r.String() == was {
		return err
	}
	return state.UpdateMetadata(ctx, service, r.String())
}

// Change is like [Metadata.Edit], in an SQL transaction of its own. It may call change several times.
func (m *Metadata) Change(ctx context.Context, tables *store.Store, change func(*registry.Record)) error {
	return tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		return m.Edit(ctx, tx, func(r *registry.Record) error {
			change(r)
			return nil
		})
	})
}

// MarkServed stores that the version serves.
func (m *Metadata) MarkServed(ctx context.Context, tx model.View) error {
	return m.update(ctx, tx, func(p *registry.Passage) {
		p.Changed = p.Building
		p.Building = false
	})
}

// MarkAdmitted stores, for the operator's tools, that a fence with some records admits the version.
func (m *Metadata) MarkAdmitted(ctx context.Context, tx model.View, records int) error {
	const buildsMax = 8
	build := m.IndexBuild()
	return m.update(ctx, tx, func(p *registry.Passage) {
		p.Changed = records > p.Admitted
		p.Admitted = max(p.Admitted, records)

		// A program with indexes is admitted only when those are complete.
		if len(m.declared.Indexes) > 0 && !slices.Contains(p.IndexBuilds, build) {
			p.IndexBuilds = append(p.IndexBuilds[max(0, len(p.IndexBuilds)+1-buildsMax):], build)
			p.Changed = true
		}
	})
}

func (m *Metadata) update(ctx context.Context, tx model.View, change func(*registry.Passage)) error {
	if err := viewstate.On(tx.Conn(), tx.Dialect).LockMarks(ctx, viewstate.Service(m.Service)); err != nil {
		return err
	}
	return m.amendNow(ctx, tx, func(p *registry.Passage) error {
		change(p)
		return nil
	})
}

// planRules refuses an earlier function that comes too late: the tables have applied the transactions
// before its fence with another one, so they would differ from a rebuild.
func (d *deployment) planRules(p *plan) (refusals error) {
	r := p.record
	if !p.applied {
		r.FirstFence = d.Fence
	}
	for _, k := range d.Program.Kinds {
		was := r.Kinds[k.Header]
		_, used := r.Has(k.Header, "")
		var rules []int
		for _, rule := range k.Rules {
			rules = append(rules, rule.Before)
			switch {
			case !used || rule.Before > r.Fence || slices.Contains(was.Before, rule.Before):
			case rule.Before > r.FirstFence: // an older release has applied most of them, probably with this function
				p.warn(findings.Function, k.Name, fmt.Sprintf("the kind %q now has a function for Before(%d), and a release without it has used these tables: "+
					"if that was behind at its start, it has applied some earlier transactions in another way; then raise Options.Version", k.Name, rule.Before))
			default:
				reason := fmt.Errorf("the kind %q now has a function for Before(%d), and these tables have applied such transactions without it: "+
					"set Options.Version to %d, which builds new tables from the log; or, if version %d has never served, remove it with waltz service drop",
					k.Name, rule.Before, d.declared.Next(), r.Version)
				refusals = errors.Join(refusals, d.rebuildFor(findings.Function, k.Name, reason))
			}
		}
		for _, before := range was.Before {
			switch {
			case slices.Contains(rules, before):
			case before > d.Fence: // it is one of a later release
				rules = append(rules, before)
			case used:
				rules = append(rules, before)
				p.warn(findings.Function, k.Name, fmt.Sprintf("the kind %q has had a function for Before(%d), which this program lacks: a rebuild would give other rows, so keep it", k.Name, before))
			}
		}
		slices.Sort(rules)
		was.Before = rules
	}
	r.Fence = max(r.Fence, d.Fence)
	return refusals
}
