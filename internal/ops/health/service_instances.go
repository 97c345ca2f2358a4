package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// fleet is the instances of all versions of a service in one database.
type fleet struct {
	servicedb.Instances
	err        error // why they could not be read
	name       string
	site       string
	unnamed    bool // the active version has tables, but no fixed names
	partitions []waltz.Partition
	partial    bool   // the log has further partitions
	logID      string // "" without a log
	dbFlag     string
	logFlags   string
}

// readFleet reads the instances of a service's versions.
func (in *inspector) readFleet(ctx context.Context, versions []servicedb.Version) fleet {
	f := fleet{name: versions[0].Service, dbFlag: in.source.dbFlag(), logFlags: in.o.LogFlags}
	f.Instances, f.err = servicedb.InstancesOf(ctx, versions)
	for _, v := range versions {
		if v.Active {
			f.site = v.Copy().Database.Site
			f.unnamed = len(v.Tables) > 0 && v.Names == nil
			f.partitions = xslices.Map(v.Marks, func(m viewstate.Mark) waltz.Partition { return m.Partition })
		}
	}
	if log := in.o.Client; log != nil {
		f.logID = log.LogID()
		f.partial = len(f.partitions) < log.Partitions()
	}
	return f
}

// locate adds the site and the database to the findings about a service, unless there can be no doubt about them.
func (r sourceResult) locate(service string, findings []Finding, seen []sourceResult) []Finding {
	isService := func(f fleet) bool { return f.name == service }
	f := xslices.Find(r.inspection.value.fleets, isService)
	elsewhere := slices.ContainsFunc(seen, func(other sourceResult) bool {
		return other.DB != r.DB && other.inspection.err == nil && slices.ContainsFunc(other.inspection.value.fleets, isService)
	})

	switch {
	case f.site != "":
		return within(fmt.Sprintf("site %s, %s", f.site, r.Title()), findings)
	case f.name != "" && elsewhere:
		return within(r.Title(), findings)
	}
	return findings
}

func servicesPart(seen []sourceResult, conflicts []Finding) Part {
	if len(seen) == 0 && len(conflicts) == 0 {
		return notGiven(PartServices, "--db")
	}
	var fleets []fleet
	unread := 0
	for _, r := range seen {
		if r.inspection.err == nil {
			fleets = append(fleets, r.inspection.value.fleets...)
		} else if r.Sink == "" {
			unread++
		}
	}
	findings := slices.Clone(conflicts)
	deciding := 0
	for _, r := range seen {
		if r.inspection.err != nil {
			continue
		}
		for _, f := range r.inspection.value.fleets {
			deciding += len(f.deciding())
			if len(f.deciding()) > 0 || !slices.ContainsFunc(fleets, f.replacedBy) {
				findings = append(findings, within("service "+f.name, r.locate(f.name, f.findings(), seen))...)
			}
		}
	}
	p := newPart(PartServices, "no service", findings)
	if len(fleets) > 0 {
		names := xslices.AppendNew(nil, xslices.Map(fleets, func(f fleet) string { return f.name })...)
		p.Summary = counted(len(names), "service") + ", " + counted(deciding, "instance") + " known to be ready"
	} else if unread > 0 {
		p.Summary = "not checked"
	} else if len(conflicts) > 0 {
		p.Summary = "only their declarations were checked"
	}
	if unread > 0 {
		p.Summary += "; " + counted(unread, "database") + " not read"
	}
	switch {
	case p.Level != OK:
	case unread > 0: // the views have the finding
		p.Level = Unknown
	case deciding == 0:
		p.Level = Absent
	}
	return p
}

// replacedBy reports whether the service decides in another database, as a version with OwnDatabase does.
func (f *fleet) replacedBy(other fleet) bool {
	return other.name == f.name && slices.Equal(other.partitions, f.partitions) && len(other.deciding()) > 0
}

func (f *fleet) alive() []heartbeat.Beat {
	return slices.DeleteFunc(slices.Clone(f.Beats), func(b heartbeat.Beat) bool { return !b.Alive() })
}

func (f *fleet) deciding() []heartbeat.Beat {
	return slices.DeleteFunc(f.alive(), func(b heartbeat.Beat) bool { return Obstacle(b, f.logID) != "" })
}

// Obstacle says why an instance of a service can't decide on a log, or returns "". logID may be "".
func Obstacle(b heartbeat.Beat, logID string) string {
	switch {
	case b.Error != "":
		return fmt.Sprintf("ended %s ago with the error %q", roughly(b.Age), b.Error)
	case b.Stopped:
		return fmt.Sprintf("was stopped %s ago", roughly(b.Age))
	case !b.Alive():
		return fmt.Sprintf("has not reported for %s: it has crashed, hangs, or can't write %s, as after a changed password", roughly(b.Age), heartbeat.Table)
	case usesOtherLog(b, logID):
		return fmt.Sprintf("uses another log, %q", b.Log)
	case b.Waiting != "":
		return fmt.Sprintf("reports %q", b.Waiting)
	}
	return ""
}

func usesOtherLog(b heartbeat.Beat, logID string) bool { return logID != "" && b.Log != logID }

func (f *fleet) describe(b heartbeat.Beat) string {
	return fmt.Sprintf("The instance %q of version %d %s.", b.Instance, b.Version, Obstacle(b, f.logID))
}

func (f *fleet) command(verb string, flags ...string) string {
	words := xslices.Map(append([]string{"waltz", "service", verb, f.name}, flags...), shell.Quote)
	return strings.Join(append(words, f.dbFlag, f.logFlags), " ")
}

func (f *fleet) findings() (all []Finding) {
	if f.err != nil {
		return []Finding{{Level: Unknown, Text: fmt.Sprintf("Its instances can't be checked: %v.", f.err), Command: f.command("status")}}
	}
	add := func(level Level, text string) { all = xslices.AppendNew(all, Finding{Level: level, Text: text}) }
	deciding := f.deciding()
	switch len(deciding) {
	case 0:
		all = append(all, f.nobodyDecides())
		if all[0].Level == Note {
			add(Risk, "No heartbeat shows that it can decide, so the status would miss an outage.")
		}
	case 1:
		add(Risk, "Only one instance can decide. Start a second one.")
	}
	if f.partial {
		add(Note, fmt.Sprintf("This database has only the partitions %v. Each other set needs a --db, too.", f.partitions))
	}
	if f.unnamed && slices.ContainsFunc(deciding, func(b heartbeat.Beat) bool { return b.FixedNames }) {
		const text = "Its fixed names for SQL readers are missing, as after waltz service drop --force. An instance of the active version creates them within a minute, or at its start."
		all = append(all, Finding{Level: Warn, Text: text, Command: f.command("status"), Runbook: runbook.ReportBroken, stage: waiting})
	}
	for _, b := range f.alive() {
		if err := b.TooOld(); err != nil {
			add(Bad, tooOldText(err))
		}
	}
	for _, b := range deciding {
		for _, risk := range b.Risks {
			add(Risk, fmt.Sprintf("It warns %q.", risk))
		}
	}
	return slices.Concat(all, f.lag(), f.troubles())
}

// lag returns a finding if all instances that decide are too far behind the log to be ready.
func (f *fleet) lag() []Finding {
	all := xslices.Map(f.deciding(), func(b heartbeat.Beat) time.Duration { return millis(b.BehindMS) })
	if len(all) == 0 || slices.Min(all) == 0 {
		return nil
	}
	const text = "Its tables have been far behind the log for %s. So /readyz fails in all instances, and a load balancer may send them no requests."
	one := Finding{Level: Note, Text: fmt.Sprintf(text, roughly(slices.Min(all)))}
	if slices.Min(all) >= lagMax {
		one = Finding{Level: Warn, Text: one.Text, Command: f.command("status"), Runbook: runbook.ViewBehind, stage: waiting}
	}
	return []Finding{one}
}

// troubles returns the failing jobs of running instances, and why some can't decide: each cause once.
func (f *fleet) troubles() (all []Finding) {
	told := map[string]bool{"": true}
	add := func(cause string, one Finding) {
		if !told[cause] {
			told[cause] = true
			one.Command = f.command("status")
			all = append(all, one)
		}
	}
	othersDecide := len(f.deciding()) > 0
	for _, b := range f.alive() {
		for _, failure := range b.Failures {
			add(failure.Job, retrying("", failure))
		}
		if othersDecide {
			add(Obstacle(b, f.logID), Finding{Level: Note, Text: f.describe(b)})
		}
	}
	return all
}

// nobodyDecides judges a service of which no heartbeat says that it can decide.
func (f *fleet) nobodyDecides() Finding {
	switch {
	case f.Hidden:
		return Finding{Level: Note, Text: "Its instances are not checked. Grant this user SELECT on " + heartbeat.Table + "."}
	case len(f.Beats) == 0:
		return Finding{Level: Note, Text: "No instance has reported."}
	}
	// An instance that the fence admits is the one to repair. Moving the fence would stop it.
	admitted := slices.DeleteFunc(f.alive(), func(b heartbeat.Beat) bool { return len(b.Admit) > 0 })
	b := slices.Concat(admitted, f.alive(), f.Beats)[0]
	down := Finding{Level: Bad, Text: "No instance can decide. " + f.describe(b), Command: f.command("status"), stage: processDown}
	applies := func(w viewstate.Write) bool { return w.Age < heartbeat.Interval }
	switch {
	case !b.Alive() && !b.Stopped && slices.ContainsFunc(f.Writes, applies):
		text := "Its tables are being written, but its heartbeats have ended. Give its user the privileges that this prints:"
		return Finding{Level: Warn, Text: text, Command: "waltz migrate grants " + f.dbFlag + " --user USER"}
	case b.Error != "":
		down.Text += " Remove that cause, and start it again."
	case !b.Alive():
		down.Text += " Start an instance. If its start is refused, as that of a wrong release is, its output says why. " +
			"If the service has stopped for good, use waltz service retire."
	case len(b.Admit) > 0 && !usesOtherLog(b, f.logID):
		down.Text += " Start the release that the fence admits, and stop this one. Or, if no other release serves, admit this one. With --dry-run, the command says what that costs:"
		down.Command = f.command("fence", b.Admit...)
	}
	return down
}
