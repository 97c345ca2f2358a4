package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// notRunning is a result of [Freshness.Stale].
const notRunning = "it is not running"

// tooOldText words an error of [heartbeat.Beat.TooOld] as a finding.
func tooOldText(err error) string { return fmt.Sprintf("It has a process that is too old (%v).", err) }

// judgeProcesses judges the heartbeats of a sink, or of a view with handlers.
func (in *inspector) judgeProcesses(ctx context.Context, v *View, db viewdb.DB) (err error) {
	if v.kind == "service" { // the part for services has the findings
		f := xslices.Find(in.fleets, func(f fleet) bool { return f.name == v.Name })
		v.process = xslices.Find(f.alive(), func(b heartbeat.Beat) bool { return b.Version == v.Version })
		v.addWrongResult(v.process.WrongResult)
		return nil
	}
	subject := heartbeat.Subject{Kind: heartbeat.View, Name: v.Name}
	if v.kind == "sink" {
		subject.Kind = heartbeat.Sink
		if v.captured, err = db.Catalog().Readable(ctx, viewstate.CaptureTable(v.Name)); err != nil {
			return err
		}
	}
	if !v.captured {
		subject.Version = v.Version
	}
	beats, err := heartbeat.Read(ctx, sqltable.Standard(db.Pool), db.Dialect, subject)
	if err != nil || v.kind == "view" && len(beats) == 0 { // a view of 0.9.0 may write none
		return err
	}
	v.addRunning(beats)
	if in.source.Sink == "" { // otherwise the file tells
		v.addWrongResult(v.process.WrongResult)
	}
	in.beats = append(in.beats, beats...)
	for _, b := range beats {
		if err := b.TooOld(); err != nil {
			v.add(Bad, tooOldText(err), "")
		}
	}
	switch {
	case v.captured && v.Role == Active && in.source.Sink == "": // with the file, the source has the findings
		return v.judgeCaptureState(ctx, db)
	case v.captured, v.process.Instance != "", v.Stopped, v.Paused:
		return nil
	}
	var writes []viewstate.Write
	if v.kind == "view" { // a rebuild writes the tables of a sink, too, and then ends
		writes, err = db.State().LastWrites(ctx, viewstate.View{Name: v.Name, Version: v.Version})
	}
	v.addEnded(beats, writes)
	return err
}

// addRunning adds the failing jobs of the processes that run, and chooses one of them to speak for the view.
func (v *View) addRunning(beats []heartbeat.Beat) {
	told := map[string]bool{}
	for _, b := range beats {
		if !b.Alive() {
			continue
		}
		if v.process.Instance == "" || v.process.Waiting != "" || b.Filling {
			v.process = b
		}
		for _, f := range b.Failures {
			if !told[f.Job] {
				v.Findings = append(v.Findings, retrying("", f))
			}
			told[f.Job] = true
		}
	}
}

// addEnded judges a sink or view of which no process reports. If that has a harmless reason, only the lag decides.
func (v *View) addEnded(beats []heartbeat.Beat, writes []viewstate.Write) {
	// Skip the heartbeats of refused starts and of rebuilds: they don't tell how the sink has ended.
	last := xslices.Find(beats, func(b heartbeat.Beat) bool { return !b.Starting || !b.Stopped && !b.Filling })
	writtenSince := func(w viewstate.Write) bool { return w.Age+2*heartbeat.Interval < last.Age }
	switch {
	case slices.ContainsFunc(writes, writtenSince):
		v.notice("", "No heartbeat shows that it runs. The program that has applied its last transactions writes none.")
	case last.Instance == "":
		v.notice("", "No heartbeat shows that it runs. waltz sink run and Sink.Run write them, if they may use the table "+heartbeat.Table+".")
	case last.Stopped && last.Error == "":
		v.notice("", "Its process "+Obstacle(last, "")+". Unless an older release has taken over, it applies no new transactions.")
	case v.unpromoted != nil:
		v.stale = notRunning
		v.addUnpromoted(fmt.Sprintf("Its process %q %s", last.Instance, Obstacle(last, "")))
		setStage(v.Findings, processDown)
		return
	default:
		v.stale = notRunning
		text := "Its process %q %s. If it runs, check that this address leads to the primary. Otherwise start it:"
		if last.Stopped {
			text = "It is not running: its process %q %s. Start it:"
		}
		v.add(v.outage(), fmt.Sprintf(text, last.Instance, Obstacle(last, "")), cmp.Or(v.start, "PROGRAM"))
		setStage(v.Findings, processDown)
		return
	}
	v.risk("No process is known to run it, so an outage shows only when a transaction waits.")
}

// judgeCaptureState judges a captured sink whose file was not given.
func (v *View) judgeCaptureState(ctx context.Context, db viewdb.DB) error {
	state, err := db.State().CaptureState(ctx, v.Name)
	switch {
	case state.Silent:
		v.stale = notRunning
		v.add(Bad, "It is not running, so its views don't follow their source.", v.start)
	case state.Stopped, state.CapturerFails:
		v.addWith(runbook.Capture, Bad, "It can't follow its source. This says why:", "")
	}
	return err
}
