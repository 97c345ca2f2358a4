package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/ops/voidindex"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Inspection is the state of a source.
type Inspection struct {
	At        int64      `json:"at_ms"`
	Database  string     `json:"database"` // without user and parameters
	Views     []View     `json:"views"`
	Findings  []Finding  `json:"advice"` // that are about no single view
	Letters   []Letter   `json:"letters"`
	Reactions []Reaction `json:"reactions"`
	Reports   []string   `json:"reports"` // of a sink: its SQL views and tables

	// ReactionFindings say why reactions could not be checked.
	ReactionFindings []Finding `json:"reaction_advice"`
	captureFindings  []Finding
	setbacks         []*setback // that hold its services
	ahead            *setback   // that has left one of its views ahead of the log, or nil
	fleets           []fleet
	beats            []heartbeat.Beat // of all processes
}

// inspector collects the state of a source.
type inspector struct {
	Inspection
	o       *Options
	source  Source
	history *history
	voids   *voidindex.Index // nil without a log
	ends    []*waltz.ID
	recopy  *sinkstate.Capture // of a captured sink that is replacing the version that readers see, or nil
	fitTime time.Duration      // spent on comparing views with the log
	dropped []droppedVersion
}

func (m *Monitor) newInspector(ctx context.Context, s Source, h *history) *inspector {
	in := &inspector{o: &m.o, source: s.withOwnDatabase(&m.o), history: h, voids: m.voids}
	if m.o.Client != nil {
		// The log's ends come first. So the lag is too low by a moment rather than too high.
		in.ends = Marks(ctx, m.o.Client)
	}
	in.At = m.o.now().UnixMilli()
	return in
}

func (m *Monitor) inspect(ctx context.Context, s Source, h *history) (*Inspection, error) {
	in := m.newInspector(ctx, s, h)
	var err error
	if s.Sink != "" {
		err = in.sink(ctx)
	} else {
		err = in.database(ctx, m.sinksIn(s.DB))
	}
	if err != nil {
		return nil, err
	}
	in.findUnpromoted()
	for i := range slices.Backward(in.Views) { // a replacement before the version that it replaces
		in.judge(ctx, &in.Views[i])
	}
	h.keep(in.Views)
	return &in.Inspection, nil
}

// sinksIn returns the names of the sinks in a database that are sources of their own.
func (m *Monitor) sinksIn(address string) (names []string) {
	for _, s := range m.o.Sources() {
		if s.Sink == "" {
			continue
		}
		if sink, err := s.Load(); err == nil && sink.DB() == address {
			names = append(names, sink.Name())
		}
	}
	return names
}

func (in *inspector) add(level Level, text, command string) {
	in.Findings = append(in.Findings, Finding{Level: level, Text: text, Command: command})
}

// database adds the views of a database and of the places beside it, except for some.
func (in *inspector) database(ctx context.Context, except []string) error {
	address := in.source.DB
	in.Database = safeurl.Show(address)
	beside, err := viewdb.Beside(ctx, address)
	if err != nil {
		return err
	}
	// The place of version 1 may have been dropped.
	err = in.place(ctx, viewdb.Place{Address: address}, func(name string) bool { return !slices.Contains(except, name) })
	if errors.Is(err, viewdb.ErrMissing) && len(beside) == 0 {
		in.add(Unknown, "The file does not exist yet. Check its path, or start the service, sink or applier that creates it.", "")
		return nil
	} else if err != nil && !errors.Is(err, viewdb.ErrMissing) {
		return err
	}
	for _, p := range beside {
		if err := in.place(ctx, p, func(string) bool { return true }); err != nil {
			in.Findings = append(in.Findings, Finding{Level: Unknown, About: p.Name, Text: err.Error(), Command: "waltz migrate status " + dbFlag(p, in.source.environ...)})
		}
	}
	if len(in.Views)+len(in.Findings)+len(except) == 0 {
		in.addNoViews()
	}
	if err := in.services(ctx); err != nil {
		return err
	}
	return in.others(ctx)
}

// addNoViews explains why a database has no view.
func (in *inspector) addNoViews() {
	if len(in.dropped) == 0 {
		in.add(Unknown, "No service, sink or applier has used this database yet. Is the address right?", "")
		return
	}
	text, command := in.droppedRemedy(in.dropped[0])
	in.add(Unknown, "No view is left in this database. "+text, command)
}

// place adds the wanted views of a place.
func (in *inspector) place(ctx context.Context, p viewdb.Place, wanted func(name string) bool) error {
	return viewdb.With(p.Address, func(db viewdb.DB) error {
		switch has, known, err := db.Schema(ctx); {
		case err != nil || has == 0:
			return err
		case has < migrations.Inspectable:
			in.Findings = append(in.Findings, otherSchema(p, has, known, in.source.environ))
			return nil
		}
		letters, err := sqldb.OpenLetters(ctx, p.Address)
		if err != nil {
			return err
		}
		return errors.Join(in.addViews(ctx, p, db, letters, wanted), letters.Close())
	})
}

func (in *inspector) addViews(ctx context.Context, p viewdb.Place, db viewdb.DB, letters driver.Letters, wanted func(name string) bool) error {
	all, err1 := letters.Rows(ctx, "")
	stopped, err2 := db.Stopped(ctx)
	services, err3 := db.ServiceVersions(ctx)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return err
	}
	dropped, err := db.State().AllDropped(ctx)
	if err != nil {
		return err
	}
	for _, m := range dropped {
		in.dropped = append(in.dropped, droppedVersion{m.View, p})
	}

	for rows := range byVersion(all) {
		name, version := rows[0].Name, rows[0].Version
		if !wanted(name) || in.source.Only != "" && name != in.source.Only {
			continue
		}
		v := View{Name: name, Version: version, Place: p.Name, place: p, rows: rows, kind: "view"}
		v.flags = dbFlag(p, in.source.environ...) + " --view " + shell.Quote(name)
		if slices.ContainsFunc(all, func(r driver.Row) bool { return r.Name == name && r.Version != version }) {
			v.flags += fmt.Sprint(" --version ", version)
		}
		if in.source.environ != nil && version == 1 && p.Version > 0 && services[name] == p.Version && !isPlain(p.Address) {
			// No variable has this address, but the commands find a service's version from the first one.
			v.flags = fmt.Sprintf("%s --view %s --version %d", in.source.dbFlag(), shell.Quote(name), p.Version)
		}
		v.details = "waltz dead list " + v.flags
		if version == 1 { // it may be a service
			v.Version = cmp.Or(services[name], p.Version, 1)
			if err := v.addReports(ctx, db); err != nil {
				v.add(Unknown, fmt.Sprintf("Its reports can't be checked: %v.", err), "waltz migrate status "+dbFlag(p, in.source.environ...))
			}
		}
		in.sumUp(ctx, &v, stopped)
		if err := in.addLetters(ctx, letters, &v); err != nil {
			return err
		}
		in.Views = append(in.Views, v)
	}
	return nil
}

// byVersion yields the rows of one version of a view after the other.
func byVersion(all []driver.Row) iter.Seq[[]driver.Row] {
	return func(yield func([]driver.Row) bool) {
		for rest := all; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Name == rest[0].Name && rest[n].Version == rest[0].Version {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// named returns the versions of a view.
func (in *inspector) named(name string) (all []*View) {
	for i := range in.Views {
		if in.Views[i].Name == name {
			all = append(all, &in.Views[i])
		}
	}
	return all
}

// names returns the names of the views, sorted.
func (in *inspector) names() (all []string) {
	for i := range in.Views {
		all = append(all, in.Views[i].Name)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// unreadable returns the finding for a source that could not be inspected.
func (r sourceResult) unreadable() Finding {
	f := Finding{Level: Bad, About: r.Kind() + " " + r.Title(), Text: fmt.Sprintf("It can't be read: %v.", r.inspection.err), Command: r.details(), Runbook: runbook.Database, stage: r.stage}
	switch {
	case r.inspection.pending():
		f.Level = Unknown
		f.Text = "Its database has not answered yet."
	case errors.Is(r.inspection.err, sinkstate.ErrMistakes):
		f.Text = "The file has mistakes. To see them:"
		f.Command = r.Command("lint")
		f.Runbook = runbook.ViewBehind
	}
	return f
}

func viewsPart(seen []sourceResult) Part {
	if len(seen) == 0 {
		return notGiven(PartViews, "--db", "--sink")
	}
	var findings []Finding
	views, unwell, unchecked, unread := 0, 0, 0, 0
	for _, r := range seen {
		if r.inspection.err != nil {
			unread++
			findings = append(findings, r.unreadable())
			continue
		}
		findings = append(findings, within(r.Kind()+" "+r.Title(), problems(r.inspection.value.Findings))...)
		for _, v := range r.inspection.value.Views {
			own := problems(v.Findings)
			located := r.locate(v.Name, slices.Concat(own, v.notices), seen)
			findings = append(findings, within(fmt.Sprintf("%s %s, version %d", v.kind, v.Name, v.Version), located)...)
			if v.Role == Retired {
				continue
			}
			views++
			if slices.ContainsFunc(own, func(f Finding) bool { return f.Level != Unknown }) {
				unwell++
			} else if len(own) > 0 {
				unchecked++
			}
		}
	}
	summary := counted(views, "view")
	if unwell > 0 {
		summary += fmt.Sprintf(", %d not well", unwell)
	}
	if unchecked > 0 {
		summary += fmt.Sprintf(", %d not checked", unchecked)
	}
	if unread > 0 {
		summary += ", " + counted(unread, "database") + " not read"
	}
	return newPart(PartViews, summary, findings)
}

// problems returns the findings that are more than notes.
func problems(all []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !f.Level.Problem() })
}
