package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
)

const (
	// heldMax is the WAL that a slot may hold, as in the alert WaltzSlotHoldsWAL.
	heldMax = 4 << 30
	// slotLagMax is the WAL that a capturer without heartbeats may be behind.
	slotLagMax = 256 << 20
)

// captured adds the versions of a sink that makes, promotes and drops them by itself.
func (in *inspector) captured(ctx context.Context, sink sinkstate.Sink, versions []sinkstate.Version) error {
	source := in.source
	var status sinkstate.Capture
	if len(in.Views) > 0 {
		var err error
		if status, err = sink.StoredCaptureStatus(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(versions, func(v sinkstate.Version) bool { return v.Same }) {
		in.Reports = sink.Derived()
	}
	// Another instance may have published the views of its own file, and ended.
	otherViews := false
	if slices.ContainsFunc(versions, isSettled) {
		var err error
		if otherViews, err = sink.HasOtherViews(ctx); err != nil {
			return err
		}
	}
	switch {
	case status.State == "":
		text := fmt.Sprintf("Readers don't see the views of sink %s yet. This copies their tables, and keeps them up to date:", sink.Name())
		in.add(Warn, text, source.Command("run"))
	case status.State == "not running":
		in.add(Bad, strings.TrimSpace("The sink is not running, so its views don't follow their source. "+status.Problem), source.Command("run"))
	case status.OtherViews && status.Problem != "":
		in.add(Bad, "The sink can't follow its source, and still has the views of an earlier file. Stop it, and start it again:", source.Command("run"))
	case status.OtherViews && !source.Building:
		in.add(Warn, "The running sink has other views than the file. Stop it, and start it again:", source.Command("run"))
	case status.Problem != "" || status.State == "stopped":
		in.add(Bad, "The sink can't follow its source: "+cmp.Or(status.Problem, "it has stopped"), source.Command("status"))
	case status.State == "waiting":
		in.add(Warn, "The sink is waiting: "+status.Detail, source.Command("status"))
	case status.Version == 0:
		in.add(Warn, "Readers don't see its views yet, because its first copy is under way.", source.Command("status"))
	case status.NewVersion != 0:
		in.recopy = &status
	case otherViews && !source.Building:
		in.add(Warn, "Readers see other views than the file has. Stop the sink, and start it again:", source.Command("run"))
	}
	for i := range in.Findings {
		in.Findings[i].Runbook = runbook.Capture
	}
	if text := status.CapturerProblem; text != "" {
		if strings.Contains(status.Problem, text) { // the views have that text
			text = fmt.Sprintf("It can't capture all that sink %s needs.", sink.Name())
		}
		in.captureFindings = []Finding{{Level: Bad, About: "capture " + sink.Capture(), Text: text, Command: source.sourceCommand("check")}}
	}
	for i := range in.Views {
		v := &in.Views[i]
		v.ofSink(source, versions)
		v.repair = ""
		v.replace = ""
		v.Findings = slices.DeleteFunc(v.Findings, func(Finding) bool { return v.Role == Retired }) // the sink drops it
		v.selfJudged = v.Role != Active || status.NewVersion != 0 || status.State != "following" && status.State != "held"
	}
	return nil
}

// copyHistory is how far the new version of a captured sink was at the last check.
type copyHistory struct {
	version      int
	rows         int64
	first, moved time.Time // when the version was first seen, and when it last had other rows
}

// judgeRecopy judges the version that readers keep while a captured sink makes a new one.
func (in *inspector) judgeRecopy(v *View) {
	s := in.recopy
	h := &in.history.of(v).recopy
	now := in.o.now()
	if h.version != s.NewVersion {
		*h = copyHistory{version: s.NewVersion, first: now}
	} else if h.rows != s.Rows {
		h.moved = now
	}
	h.rows = s.Rows
	text := fmt.Sprintf("Version %d is being made (%s). Readers may see an old state until then.", s.NewVersion, s.Reason)
	publishes := s.State == "publishing" && v.process.Instance != "" // its heartbeat has the failures
	if publishes || now.Sub(h.moved) < heartbeat.Expiry {
		v.notice("", text)
		return
	}
	v.watching = now.Sub(h.first) < stillMax
	v.addWith(runbook.Capture, Warn, text+" Its copy was not seen to advance.", "")
}

// isSettled reports whether readers see a version with the file's tables, and none of its views is being filled.
func isSettled(v sinkstate.Version) bool {
	return v.Shown && v.Same && !v.Filling
}

func (s Source) sourceCommand(name string) string {
	return "waltz source " + name + " " + shell.Quote(s.Sink) + s.postgresFlags
}

// slot is the replication slot of a sink. It is zero if the sink's source is not captured.
type slot struct {
	pgsource.Slot
	capture, source string
	capturer        pgsource.Heartbeat // zero if none reports
	start           string             // the command that creates and reads it, if that is known
	postgresFlags   string             // see [Source]
	err             error              // why it can't be read
}

func (s Source) checkSlot(ctx context.Context, logFlags string) (slot, error) {
	sink, err := s.Load()
	if err != nil || !sink.Captured() {
		return slot{}, err
	}
	found, err := readSlot(ctx, sink)
	s = s.withAddresses(sink, logFlags)
	found.postgresFlags = s.postgresFlags
	if sink.OwnsCapture() {
		found.start = s.Command("run")
	}
	return found, err
}

// Captured is the part of a sinks.Sink that names its capture.
type Captured interface {
	Capture() string
	OwnsCapture() bool
	Postgres() string
}

func readSlot(ctx context.Context, sink Captured) (slot, error) {
	found := slot{capture: sink.Capture()}
	if sink.Postgres() == "" {
		return found, nil
	}
	source, err := pgsource.New(sink.Postgres(), capture.Name(sink.Capture()))
	if err != nil {
		return found, err
	}
	found.source = source.String()
	found.err = source.With(ctx, func(conn *pgsource.Conn) (err error) {
		if found.Slot, err = conn.Slot(ctx); err != nil {
			return err
		}
		beats, err := conn.Heartbeats(ctx)
		found.capturer = xslices.Find(beats, func(h pgsource.Heartbeat) bool { return !h.Standby })
		return err
	})
	if found.err != nil && ctx.Err() != nil {
		found.err = context.Cause(ctx)
	}
	return found, nil
}

// JudgeSlot returns the state of a slot, and what is wrong with it.
func JudgeSlot(s pgsource.Slot) (state, problem string) {
	switch {
	case !s.Exists:
		return "missing", "does not exist: waltz sink run or waltz log capture creates it, and copies the tables"
	case s.Foreign:
		return "foreign", "belongs to another database or program: check the database in the source's address, or give the sink or its capture another name"
	case s.Lost:
		return "lost", "was invalidated by PostgreSQL: the capturer replaces it, and copies the tables again"
	case !s.Active:
		return "inactive", "is not being read, and holds more and more WAL: start the capturer, or run waltz source remove"
	}
	return "active", ""
}

const lagNotChecked = "Its lag in time is not checked. That needs a running capturer, four spare connections to the source, and the capturer's role or pg_read_all_stats."

// problem returns what is wrong with a slot. The level is OK if nothing is.
func (s slot) problem() (Level, string) {
	held := bytesize.Show(s.HeldBytes)
	switch _, problem := JudgeSlot(s.Slot); {
	case s.source == "":
		return Unknown, "Its slot can't be checked, because the file does not say where the source is: write source.postgres in it."
	case s.err != nil:
		return Bad, fmt.Sprintf("Its source %s can't be asked: %v.", s.source, s.err)
	case s.capturer.Problem != "" && s.capturer.Age < heartbeat.Expiry:
		return Bad, "Its capturer reports: " + s.capturer.Problem
	case problem != "":
		return Bad, fmt.Sprintf("The slot %s %s.", s.Name, problem)
	case s.capturer.Age >= heartbeat.Expiry:
		return Bad, fmt.Sprintf("Its capturer has not reported for %s, but still has the slot. Restart it.", roughly(s.capturer.Age))
	case s.SafeBytes != nil && *s.SafeBytes < s.HeldBytes/4:
		return Warn, fmt.Sprintf("Its slot holds %s of WAL, and is lost after another %s.", held, bytesize.Show(max(0, *s.SafeBytes)))
	case s.capturer.Release == "" && s.LagBytes > slotLagMax:
		return Warn, fmt.Sprintf("It is %s of WAL behind its source. The capturer logs its failures. Without any, look for a very large transaction.", bytesize.Show(s.LagBytes))
	case s.HeldBytes > heldMax:
		return Warn, fmt.Sprintf("Its slot holds %s of WAL. End the source's oldest open transaction.", held)
	case s.capturer.Behind:
		return Note, fmt.Sprintf("It is catching up, and is %s of WAL behind its source.", bytesize.Show(s.LagBytes))
	case s.capturer.Release == "":
		return Unknown, lagNotChecked
	}
	return OK, ""
}

// explains reports whether a finding only repeats why the slot can't be read, or what its capturer reports.
func (s slot) explains(f Finding) bool {
	if s.capturer.Problem == f.Text {
		return true
	}
	return s.err != nil && strings.Contains(f.String(), Finding{Text: s.err.Error()}.String())
}

// repeatsCapturer reports whether a text only has the capturer's problem, and the sink has already told that.
func (r sourceResult) repeatsCapturer(text string) bool {
	problem := r.slot.value.capturer.Problem
	if r.inspection.err != nil || problem == "" || !strings.HasSuffix(text, problem) {
		return false
	}
	in := r.inspection.value
	told := slices.ContainsFunc(in.Findings, func(f Finding) bool { return strings.Contains(f.Text, problem) })
	return told && slices.ContainsFunc(in.captureFindings, func(f Finding) bool { return !r.slot.value.explains(f) })
}

func capturePart(seen []sourceResult) Part {
	var findings []Finding
	var lag, held int64
	measured := 0
	slots := map[[2]string]bool{} // sinks may share one
	for _, r := range seen {
		s := r.slot.value
		r.postgresFlags = s.postgresFlags
		if r.inspection.err == nil {
			findings = append(findings, slices.DeleteFunc(slices.Clone(r.inspection.value.captureFindings), s.explains)...)
		}
		if r.slot.err != nil && (r.slot.pending() || s.capture != "") { // a file that can't be read is a problem of the views
			findings = append(findings, Finding{Level: Unknown, About: "sink " + r.Title(), Text: fmt.Sprintf("Its slot is not checked: %v.", r.slot.err), Command: r.sourceCommand("status")})
		}
		if r.slot.err != nil || s.capture == "" || slots[[2]string{s.capture, s.source}] {
			continue
		}
		slots[[2]string{s.capture, s.source}] = true
		if s.Exists && !s.Lost {
			measured++
			lag += s.LagBytes
			held += s.HeldBytes
		}
		if s.Exists && !s.Lost && s.SafeBytes == nil {
			const text = "Its source has no max_slot_wal_keep_size, so the slot can fill that disk. This prints the SQL:"
			findings = append(findings, Finding{Level: Risk, About: "capture " + s.capture, Text: text, Command: r.sourceCommand("check")})
		}
		for _, stray := range s.capturer.Strays {
			found := Finding{Level: Note, About: "capture " + s.capture, Text: "Its capturer reports: " + stray.Text(s.Name)}
			if stray.Behind {
				found.Level = Warn
			}
			findings = append(findings, found)
		}
		command := r.sourceCommand("status")
		if s.err == nil && !s.Active && !s.Foreign && s.capturer.Release == "" {
			command = cmp.Or(s.start, command)
		}
		level, text := s.problem()
		if !level.Problem() {
			command = ""
		}
		if text == lagNotChecked {
			findings = append(findings, within("capture "+s.capture, []Finding{notChecked(checkCaptureLag, text)})...)
		} else if level != OK && !r.repeatsCapturer(text) {
			findings = append(findings, Finding{Level: level, About: "capture " + s.capture, Text: text, Command: command})
		}
	}
	switch {
	case len(slots) > 0:
		summary := counted(len(slots), "slot")
		if measured > 0 {
			summary += fmt.Sprintf(", %s behind, %s of WAL held", bytesize.Show(lag), bytesize.Show(held))
		}
		if measured < len(slots) {
			summary += fmt.Sprintf(", %d not measured", len(slots)-measured)
		}
		return newPart(PartCapture, summary, findings)
	case len(findings) > 0:
		return newPart(PartCapture, "not checked", findings)
	}
	return notGiven(PartCapture, "--sink with source.postgres")
}
