package health

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// sink adds the versions of the source's sink.
func (in *inspector) sink(ctx context.Context) error {
	sink, err := in.source.Load()
	if err != nil {
		return err
	}
	in.source = in.source.withAddresses(sink, in.o.LogFlags)
	source := in.source
	if source.Problem != "" {
		in.add(Bad, source.Problem, source.Command("lint"))
	}
	if source.Building {
		in.add(Warn, "The file was saved, and its sink is being built. Readers see the result when it is ready.", source.Command("status"))
	}
	in.Database = safeurl.Show(sink.DB())
	err = in.place(ctx, viewdb.Place{Address: sink.DB()}, func(name string) bool { return name == sink.Name() })
	if err != nil && !errors.Is(err, viewdb.ErrMissing) {
		return err
	}
	var versions []sinkstate.Version
	if len(in.Views) > 0 {
		if sink, err = sink.Current(ctx); err != nil {
			return err
		}
		if versions, err = sink.Versions(ctx); err != nil {
			return err
		}
	}
	if sink.Captured() {
		return in.captured(ctx, sink, versions)
	}
	if slices.ContainsFunc(versions, func(v sinkstate.Version) bool { return v.Version == sink.Version() }) {
		in.Reports = append(sink.Derived(), sink.Tables()...)
	} else if len(in.Findings) == 0 {
		text := fmt.Sprintf("Version %d of sink %s is not built yet. To build it and keep it up to date:", sink.Version(), sink.Name())
		in.add(Warn, text, source.Command("run"))
	}
	otherViews := false
	if len(versions) > 0 {
		if otherViews, err = sink.HasOtherViews(ctx); err != nil {
			return err
		}
	}
	var successor *View
	for i := range slices.Backward(in.Views) {
		v := &in.Views[i]
		v.ofFile(source, sink, versions, successor, otherViews)
		if v.replacing && successor == nil {
			successor = v
		}
		if v.Version != sink.Version() {
			continue
		}
		in.noteOtherStart(ctx, v, sink)
		if err := v.judgeFileResults(ctx, sink); err != nil {
			return err
		}
	}
	return nil
}

// ofFile adds what the file of a sink knows. Its commands work only on the file's version, and on a replacement
// of that. successor is a later version that is such a replacement, or nil. otherViews is sinks.Sink.HasOtherViews.
func (v *View) ofFile(source Source, sink sinkstate.Sink, versions []sinkstate.Version, successor *View, otherViews bool) {
	stored := v.ofSink(source, versions)
	if stored == nil {
		return
	}
	if v.Role == Active {
		v.successor = successor
	}
	if v.Version != sink.Version() {
		v.replacing = v.Role == Building && (stored.Same || source.Building)
		v.promote = Source{dbFlags: " --db " + source.addressWord("DB_OF_", sink.Name(), sink.DB())}.Command("promote") // it needs the file of that version
		if !v.replacing {
			v.replace = ""
		}
		v.start = v.replace
		v.repair = v.replace
		return
	}
	if !stored.Same { // run and a plain rebuild would refuse the file
		v.start = v.replace
		v.repair = v.replace
	} else {
		v.coverage = sink.Coverage()
	}
	switch {
	case source.Building: // the source has the finding
	case !stored.Same && successor != nil:
		text := fmt.Sprintf("The file's rules have changed. Readers see the old tables until version %d has replaced them. If no process is building that, this continues:", successor.Version)
		v.add(Warn, text, v.replace)
	case !stored.Same:
		v.add(Bad, "The file's rules have changed, but not its version. Raise the version in the file and run it, or replace the tables:", v.replace)
	case v.Role == Building && !v.Stopped && !v.Paused && v.Behind != nil && *v.Behind == 0:
		v.notice("", "It has caught up, but readers don't see it. To switch them to it, run "+source.Command("promote"))
	case v.Role == Building && !v.Stopped && !v.Paused:
		v.add(Note, "Readers don't see this version yet. When it has caught up:", source.Command("promote"))
	case otherViews && !stored.Filling:
		const text = "Its SQL views are not those of the file, as after an edit or an upgrade. " +
			"Stop the sink, and start it again. With tables: external, run the migration before that, and waltz sink promote afterwards."
		v.addWith(runbook.ReportBroken, Warn, text, v.start)
	case v.Role == Active && len(sink.Materialized()) > 0 && !stored.Materialized && !v.Stopped:
		v.add(Unknown, "Its materialized views are not built yet, or this user may not read their state.", "")
	}
}

// ofSink adds what the registry of sinks knows. It returns the view's version, or nil.
func (v *View) ofSink(source Source, versions []sinkstate.Version) *sinkstate.Version {
	i := slices.IndexFunc(versions, func(s sinkstate.Version) bool { return s.Version == v.Version })
	if i < 0 {
		return nil
	}
	stored := &versions[i]
	v.kind = "sink"
	v.details = source.Command("status")
	v.start = source.Command("run")
	v.repair = source.Command("rebuild")
	v.replace = v.repair + " --replace"
	v.promote = source.Command("promote")
	v.Paused = stored.Paused
	switch {
	case stored.Shown:
		v.Role = Active
	case slices.ContainsFunc(versions, func(s sinkstate.Version) bool { return s.Shown && stored.Precedes(s.Version) }):
		v.Role = Retired
	default:
		v.Role = Building
	}
	if stored.Materialized {
		v.store = viewstate.SinkPrefix(viewstate.View{Name: v.Name, Version: v.Version})
	}
	v.addBroken(stored.Broken)
	if stored.Unverified {
		const text = "An earlier release has applied events without checking them against the descriptors, so rows may be wrong. " +
			"If the log no longer has all events, write accept: true under source.protobuf, and start the sink. Otherwise:"
		v.add(Bad, text, source.Command("verify"))
	}
	for _, text := range stored.Warnings {
		v.add(Warn, "The "+text+".", "")
	}
	if v.Role == Retired {
		v.add(Note, "Readers see a later version. To remove this one:", fmt.Sprintf("%s --version %d", source.Command("drop"), v.Version))
	} else if v.Paused {
		v.add(Warn, "It is paused. To let it continue:", source.Command("resume"))
	}
	return stored
}

// others finds the roles of the views that are no services. A sink whose file was not given still has
// its versions in the database. Of an applier's versions, one counts as retired when a higher one has passed it.
func (in *inspector) others(ctx context.Context) error {
	for _, name := range in.names() {
		views := slices.DeleteFunc(in.named(name), func(v *View) bool { return v.kind == "service" })
		if len(views) == 0 {
			continue
		}
		versions, err := in.o.SinkVersions(ctx, views[0].place.Address, name)
		if err != nil {
			return err
		}
		for _, v := range views {
			passed := func(o *View) bool { return o.Version > v.Version && !o.Foreign && (v.Foreign || o.Applied > v.Applied) }
			if v.ofSink(in.source, versions) == nil && slices.ContainsFunc(views, passed) {
				v.Role = Retired
			}
		}
	}
	return nil
}

// storedSinkVersions is the default of [Options.SinkVersions].
func storedSinkVersions(ctx context.Context, address, sink string) (all []sinkstate.Version, err error) {
	err = viewdb.With(address, func(db viewdb.DB) error {
		if readable, err := db.Catalog().Readable(ctx, viewstate.SinksTable); !readable {
			return err
		}
		return db.State().EachSinkVersion(ctx, sink, func(v viewstate.SinkVersion) { all = append(all, sinkstate.Version{SinkVersion: v}) })
	})
	return all, err
}
