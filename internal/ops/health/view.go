package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// The roles of a version.
const (
	Active   = "active"   // readers see it
	Building = "building" // it is to replace the active one
	Retired  = "retired"  // it was replaced, or its service was retired, so nothing about it is a problem
)

// View is one version of a view, summed over its partitions.
type View struct {
	Name     string    `json:"name"`
	Version  int       `json:"version"`
	Place    string    `json:"place,omitempty"` // if it is beside the database
	Role     string    `json:"role,omitempty"`  // "" if it is not known
	Applied  int64     `json:"applied"`
	Behind   *int64    `json:"behind"`          // null if it is not known
	Dead     int       `json:"dead"`            // open letters, also those that are held
	Holes    int       `json:"holes,omitempty"` // of the log, that it may cross
	Skipped  int64     `json:"skipped"`
	Stopped  bool      `json:"stopped"`
	Paused   bool      `json:"paused"`
	Still    bool      `json:"still"`            // it is behind, and applies nothing
	Broken   bool      `json:"broken,omitempty"` // one of its materialized views is
	Foreign  bool      `json:"foreign"`          // it does not fit the log
	Lagging  []Lagging `json:"lagging"`          // the partitions that are furthest behind
	Findings []Finding `json:"advice"`

	kind  string // for people: "view", "sink" or "service"
	place viewdb.Place
	rows  []driver.Row
	store string                     // the prefix of the tables of its materialized views; "" if it has none
	codes map[waltz.Partition]string // of the errors that have stopped partitions
	fit   viewfit.Result             // of its worst partition

	flags   string // name it for waltz dead
	details string // the command that tells more
	drop    string // the command that removes it, if it is a service's version
	start   string // the command that runs it, if that is known
	repair  string // the command that helps if it has stopped, if that is known
	replace string // the command that builds its tables again, if that is known
	promote string // the command that makes readers see it, if it is a sink's version

	service viewstate.Inventory // zero unless it is a version of a service

	coverage *viewstate.Coverage // of a sink whose file has this version's rules, or nil

	replacing bool  // it is being built to take the place of the active version
	successor *View // of the active version: the one that is replacing it, or nil

	unpromoted *View // of a sink's active version: a later one that is further and waits for its promotion, or nil

	process heartbeat.Beat // of a process that runs; otherwise zero
	stale   string         // see [Freshness.Stale]
	broken  []string       // its materialized views that have a finding
	notices []Finding      // the notes and risks that the verdict shows, too

	captured   bool
	waits      bool // for a release that knows its next transaction
	selfJudged bool // its source has a finding that says why it does not follow the log
	watching   bool // it is too early to tell whether it moves
}

// Lagging is a partition in which a view is behind.
type Lagging struct {
	Partition waltz.Partition `json:"partition"`
	Next      waltz.ID        `json:"next"`
	Behind    int64           `json:"behind"`
}

// partitionsShown limits the partitions that a view names as lagging, and as stopped.
const partitionsShown = 4

func (v *View) add(level Level, text, command string) {
	v.addWith("", level, text, command)
}

func (v *View) addWith(page runbook.Page, level Level, text, command string) {
	v.Findings = append(v.Findings, Finding{Level: level, Text: text, Command: command, Runbook: page})
}

// notice adds a note that the verdict shows, too.
func (v *View) notice(about, text string) {
	f := Finding{Level: Note, About: about, Text: text}
	v.Findings = append(v.Findings, f)
	v.notices = append(v.notices, f)
}

func (v *View) risk(text string) { v.notices = append(v.notices, Finding{Level: Risk, Text: text}) }

// sumUp adds the rows of a version to its view. stopped has the error codes of rows, by their numbers.
func (in *inspector) sumUp(ctx context.Context, v *View, stopped map[int64]string) {
	v.codes = map[waltz.Partition]string{}
	for _, r := range v.rows {
		v.Applied += int64(r.HighWaterMark) + 1
		v.Dead += r.Open - r.Holes
		v.Holes += r.Holes
		v.Skipped += r.Skipped
		if code, is := stopped[r.Number]; is {
			v.Stopped = true
			v.codes[r.Partition] = cmp.Or(code, "no error code")
		}
	}
	v.fit = in.checkFit(ctx, v)
	v.Foreign = v.fit.Verdict.Foreign()
	if !v.Foreign {
		v.measure(in.ends)
	}
}

// checkFit compares a view with the log. All views of a source share one time limit, because a log that is
// away must not use up the database's time.
func (in *inspector) checkFit(ctx context.Context, v *View) viewfit.Result {
	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/2-in.fitTime)
	defer cancel()
	began := time.Now()
	results := in.history.of(v).fit.Check(ctx, in.o.Client, v.rows, in.ends)
	in.fitTime += time.Since(began)
	if misfit, found := viewfit.Misfit(results); found {
		return misfit
	}
	return viewfit.Worst(results)
}

// endOf returns the end of a partition, or nil if it is not known.
func endOf(ends []*waltz.ID, p waltz.Partition) *waltz.ID {
	if p < 0 || int(p) >= len(ends) {
		return nil
	}
	return ends[p]
}

// measure finds the lag, unless the end of a partition is not known.
func (v *View) measure(ends []*waltz.ID) {
	var sum int64
	var all []Lagging
	for _, r := range v.rows {
		end := endOf(ends, r.Partition)
		if end == nil {
			return
		}
		if behind := int64(*end - r.HighWaterMark); behind > 0 {
			sum += behind
			all = append(all, Lagging{r.Partition, r.HighWaterMark + 1, behind})
		}
	}
	slices.SortStableFunc(all, func(a, b Lagging) int { return cmp.Compare(b.Behind, a.Behind) })
	v.Behind = &sum
	v.Lagging = all
}

// judge adds the findings that all kinds of views share. It comes last.
func (in *inspector) judge(ctx context.Context, v *View) {
	own := v.Findings
	v.Findings = nil
	in.forgetOutdatedStops(v)
	in.judgeErrors(ctx, v)
	if v.Role == Retired {
		in.judgeLag(ctx, v)
	} else if err := viewdb.With(v.place.Address, func(db viewdb.DB) error { return in.judgeEvidence(ctx, v, db) }); err != nil {
		v.addWith(runbook.Database, Unknown, fmt.Sprintf("It can't be checked fully: %v.", err), "")
	}
	in.addDropAdvice(v)
	if ahead := xslices.Find(v.Findings, func(f Finding) bool { return f.Stands }); ahead.Stands {
		v.Findings = []Finding{ahead} // the others are about tables that must go, and their commands would fail
		v.notices = nil
	}
	v.Findings = append(v.Findings, own...)
	v.Lagging = v.Lagging[:min(len(v.Lagging), partitionsShown)]
	for i := range v.Findings {
		f := &v.Findings[i]
		switch {
		case v.Role == Retired:
			f.Level = Note
		case v.replacing && !v.Stopped && f.Level == Bad: // readers don't see it, and its build is not over
			f.Level = Warn
		}
		if f.Command == "" && f.Level.Problem() {
			f.Command = in.detailsOf(v, *f)
		}
	}
	in.judgeReplacedVoids(ctx, v)
	notes := slices.DeleteFunc(slices.Clone(v.Findings), func(f Finding) bool { return f.Level.Problem() })
	v.Findings = append(problems(v.Findings), notes...)
}

// forgetOutdatedStops drops the stops that an outdated instance has noted beside its ready successor. Only the next
// batch clears such a note. If the successor is stuck, too, its lag shows that.
func (in *inspector) forgetOutdatedStops(v *View) {
	f := xslices.Find(in.fleets, func(f fleet) bool { return f.name == v.Name })
	succeeds := func(b heartbeat.Beat) bool {
		outdated := func(old heartbeat.Beat) bool { return old.Version == v.Version && old.Fence < b.Fence }
		return b.Version == v.Version && b.Waiting == "" && slices.ContainsFunc(f.Beats, outdated)
	}

	if slices.ContainsFunc(f.alive(), succeeds) {
		maps.DeleteFunc(v.codes, func(_ waltz.Partition, code string) bool { return code == applier.CodeHandler })
		v.Stopped = len(v.codes) > 0
	}
}

// judgeEvidence looks for evidence that a view does its job.
func (in *inspector) judgeEvidence(ctx context.Context, v *View, db viewdb.DB) error {
	err := errors.Join(v.judgeDropped(ctx, db), in.judgeVoids(ctx, v, db), in.judgeKinds(ctx, v, db), in.judgeProcesses(ctx, v, db), in.judgeVerdict(ctx, v, db))
	in.judgeRows(v)
	in.judgeLag(ctx, v)

	// Each check runs even after another has failed, because it may still find the cause.
	err = cmp.Or(err, v.judgeUpkeep(ctx, db))
	err = cmp.Or(err, in.judgeAlarms(ctx, v, db))
	err = cmp.Or(err, in.judgeServer(ctx, v, db))
	err = cmp.Or(err, in.judgeReadable(ctx, v, db))
	err = cmp.Or(err, in.judgeSkipped(ctx, v, db))
	err = cmp.Or(err, v.judgeLocks(ctx, db))
	err = cmp.Or(err, v.addTableRisks(ctx, db))
	return cmp.Or(err, v.addEngineRisk(ctx, db))
}

// addEngineRisk names the tables that a rollback would not undo. Only a sink knows which tables it writes, and checks those.
func (v *View) addEngineRisk(ctx context.Context, db viewdb.DB) error {
	if v.kind == "sink" {
		return nil
	}

	tables, err := db.Catalog().NonTransactional(ctx)
	if len(tables) > 0 {
		const text = "Its database has tables without transactions, such as %s. " +
			"If a handler writes such a table, a crash or a retry applies events twice: convert it to InnoDB, or move it to another database."
		names := xslices.Map(tables, func(t sqlcatalog.TableEngine) string { return t.Table + " (" + t.Engine + ")" })
		v.risk(fmt.Sprintf(text, strings.Join(names[:min(len(names), 10)], ", ")))
	}
	return err
}

// judgeLocks names the transactions that hold up a view.
func (v *View) judgeLocks(ctx context.Context, db viewdb.DB) error {
	symptom := xslices.Find(v.Findings, func(f Finding) bool { return f.stage == standsStill })
	if symptom.stage == 0 {
		return nil
	}

	tables := append(xslices.Map(v.service.Relations, func(r sqlcatalog.Relation) string { return r.Name }), viewstate.MarksTable)
	if v.kind == "sink" {
		p, err := db.State().Publication(ctx, viewstate.View{Name: v.Name, Version: v.Version})
		if err != nil {
			return err
		}
		tables = append(tables, xslices.Map(p.Tables, func(name string) string { return p.Kept.Table(name, v.Version) })...)
	}

	if holders := db.Catalog().Blockers(ctx, tables); len(holders) > 0 {
		v.add(symptom.Level, "Its tables are locked by "+strings.Join(holders, " and ")+". End that transaction; a restart does not help.", "")
		if v.process.Instance != "" { // otherwise the lock is not the only cause
			setStage(v.Findings, blocked)
		}
	}
	return nil
}

// judgeRows adds what the processes of a service or a captured sink have found in their samples of its rows.
func (in *inspector) judgeRows(v *View) {
	if damaged := v.process.Damaged; len(damaged) > 0 && v.Role == Active && v.Version == v.process.DamagedVersion {
		const text = "Somebody else has removed rows from its mirrors %q, so its views may be wrong. " +
			"Stop what writes to them. waltz sink verify lists the rows. This copies the tables again:"
		v.addWith(runbook.ViewMisfit, Bad, fmt.Sprintf(text, damaged), in.source.Command("rebuild"))
	}
	found := func(b heartbeat.Beat) bool {
		return b.Name == v.Name && b.Version == v.Version && b.Wrong > 0 && !b.WrongStored
	}
	if !v.service.Damaged.IsZero() || slices.ContainsFunc(in.fleets, func(f fleet) bool { return slices.ContainsFunc(f.alive(), found) }) {
		const text = "Rows of its tables differ from what the log says, as after a change by hand, or the loss or restore of one table. " +
			"Before you retry any task, list them with the service's own program. " +
			"Then undo the change, and run verify. " +
			"If an event has changed such a row since, restart the instances on an empty database, or deploy a higher Version."
		v.addWith(runbook.ViewMisfit, Bad, text, "PROGRAM verify "+in.source.dbFlag()+" "+in.o.LogFlags)
	}
}

// judgeServer names a server that takes no writes. A replica is no problem while changes and heartbeats reach it.
func (in *inspector) judgeServer(ctx context.Context, v *View, db viewdb.DB) error {
	readOnly, err := db.Catalog().ReadOnly(ctx)
	silent := func(f fleet) bool {
		return f.name == v.Name && len(f.Beats) > 0 && len(f.alive()) == 0
	}
	stands := v.Still || v.stale == notRunning || slices.ContainsFunc(in.fleets, silent)
	awaitsStandby := false
	if stands && err == nil {
		awaitsStandby, err = db.Catalog().AwaitsStandby(ctx)
	}
	switch {
	case awaitsStandby:
		v.addWith(runbook.Database, Bad, "Commits in its database wait for a synchronous standby. Attach one, or stop requiring one. A restart does not help.", "")
		setStage(v.Findings, in.o.databaseStage(v.place.Address))
	case !readOnly:
	case stands:
		v.stale = "its database is read-only"
		v.addWith(runbook.Database, Bad, "Its database is read-only, like a standby or a former primary. Let the address lead to the primary.", "")
		setStage(v.Findings, in.o.databaseStage(v.place.Address))
	default:
		v.notice("", "Its database is a replica, or is read-only.")
	}
	return err
}

func (in *inspector) judgeErrors(ctx context.Context, v *View) {
	for _, r := range v.rows {
		if code, is := v.codes[r.Partition]; is && !r.Damaged && len(v.fit.Holes) == 0 && len(v.Findings) < partitionsShown {
			v.Findings = append(v.Findings, in.stopFinding(ctx, v, r, code))
		}
	}
	// The rows themselves show these two, whichever log was given.
	switch misfit, _ := viewfit.Misfit(viewfit.Check(ctx, nil, v.rows)); misfit.Verdict {
	case viewfit.Damaged:
		v.addUnfit("A batch was committed before its end, so its tables may be wrong.", "")
	case viewfit.Inconsistent:
		v.addWith(runbook.ViewMisfit, Bad, fmt.Sprintf("It can't continue: %v.", misfit.Err), v.replace)
	}
	v.addHolesCrossed()
	if v.Dead > 0 {
		v.addWith(runbook.DeadLetters, Bad, fmt.Sprintf("It is incomplete: it has %s. To see why:", counted(v.Dead, "dead letter")), "waltz dead list "+v.flags)
	}
	if v.Dead > 1 {
		v.add(Note, "When the cause of its dead letters is removed, retry them all:", "waltz dead retry "+v.flags)
	}
	in.offerVoid(v)
}

// detailsOf returns the command that tells more about a problem of a view.
func (in *inspector) detailsOf(v *View, f Finding) string {
	if v.kind == "view" && (f.Runbook == runbook.ViewMisfit || f.Level == Unknown) { // its list of dead letters would call it complete
		return fmt.Sprintf("waltz view check %s %s", v.flags, cmp.Or(in.o.LogFlags, unknownLog))
	}
	return v.details
}

// addUnfit adds a reason why the view can't continue. flags are those that its replacement needs, after a space.
func (v *View) addUnfit(why, flags string) {
	switch {
	case v.replace != "":
		v.addWith(runbook.ViewMisfit, Bad, why+" This builds new tables from the log, and drops the old ones:", v.replace+flags)
	case v.kind == "service":
		v.addWith(runbook.ViewMisfit, Bad, why+" Restart its instances on an empty database, or deploy a higher Version.", "")
	case v.kind == "sink":
		v.addWith(runbook.ViewMisfit, Bad, why+" Build a higher version.", "")
	default: // a higher version of an applier would apply the log to the same tables again
		v.addWith(runbook.ViewMisfit, Bad, why+" Rebuild it in a new schema or database.", "")
	}
}

// awaitsSuccessor reports whether a replacement of the view is making progress.
func (v *View) awaitsSuccessor() bool {
	next := v.successor
	return next != nil && !next.Still && !next.Stopped && !next.Paused
}

// addBroken adds the views that are broken, with their reasons. It skips those that it has added before.
func (v *View) addBroken(reasons map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		if slices.Contains(v.broken, name) {
			continue
		}
		v.Broken = true
		v.broken = append(v.broken, name)
		text := fmt.Sprintf("This view is broken (%s). Its readers get an error. It recovers when its data or its SQL is corrected.", reasons[name])
		v.Findings = append(v.Findings, Finding{Level: Bad, About: name, Text: text, Runbook: runbook.ReportBroken})
	}
}
