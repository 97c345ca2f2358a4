package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// archiveRest is the rest between two checks of the archive, or of the backups.
	archiveRest = 3 * time.Second
	// partitionsTried limits the partitions that such a check asks.
	partitionsTried = 8
)

// archiveState is what a client sees of a log's archives.
type archiveState struct {
	waltz.Retention
	report   *archive.Report
	point    time.Time // of the last recovery point; zero if none is known
	findings []Finding
	keysFlag string // see logCopy
}

// checkArchive asks the servers, so it needs no access to the store.
func (m *Monitor) checkArchive(ctx context.Context) (a archiveState, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.o.Timeout*3/4)
	defer cancel()
	a.Retention, err = m.o.Client.Retention(ctx)
	if err != nil || a.Archive == "" && len(a.Earlier) == 0 {
		return a, err
	}
	if a.report, err = backup.AskServers(ctx, m.o.Client, false); err != nil {
		return a, err
	}
	if a.report == nil {
		return a, errors.New("no server has reported on the archive")
	}
	if a.report.Conflict != "" { // the remedies of other findings would write to the archive
		text := fmt.Sprintf("New transactions are not archived: %s.", a.report.Conflict)
		a.findings = []Finding{{Level: Bad, Text: text, Command: verifyCommand(a.Archive), Runbook: runbook.SecondWriter, afterSetback: true}}
		return a, nil
	}
	c := logCopy{client: m.o.Client, address: a.Archive, run: m.backupRun(a.Archive), now: a.report.Now}
	if a.report.Head != nil {
		c.Outline, _ = backup.DecodeOutline(a.report.Head) // judgeHead reports the error
	}
	a.keysFlag = c.keysFlag()
	a.findings = c.damage(a.report.Damage)
	for _, text := range a.report.Unreachable {
		a.unreadable(text)
	}
	for _, f := range a.report.Failures {
		a.findings = append(a.findings, retrying("", f))
	}
	if a.report.Head != nil {
		a.judgeHead(ctx, &c)
	} else if a.Archive != "" && len(a.report.Unreachable) == 0 && hasTransactions(ctx, c.client) {
		a.findings = append(a.findings, c.missing())
	}
	return a, nil
}

func hasTransactions(ctx context.Context, c *waltz.Client) bool {
	return slices.ContainsFunc(Marks(ctx, c), func(mark *waltz.ID) bool { return mark == nil || *mark != waltz.None })
}

func (a *archiveState) judgeHead(ctx context.Context, c *logCopy) {
	var err error
	if c.Outline, err = backup.DecodeOutline(a.report.Head); err != nil {
		a.findings = append(a.findings, c.damaged(err.Error()))
		return
	}
	if c.Heartbeat != nil && len(a.report.Failures) > 0 {
		c.Heartbeat.Failures = nil // the server's report has newer failures
	}
	if c.Complete() != 0 {
		a.point = c.Complete().Time()
	}
	a.findings = append(a.findings, c.judge(ctx)...)
}

func (a *archiveState) unreadable(why string) {
	text := fmt.Sprintf("Archived transactions can't be read (%s). Bring the archive back, or give the servers access to it.", why)
	address := a.Archive
	if len(a.Earlier) > 0 && (address == "" || a.report != nil && a.report.Head != nil) {
		address = a.Earlier[0].Address
	}
	a.findings = append(a.findings, Finding{Level: Bad, Text: text, Command: verifyCommand(address)})
}

// summary names all places that have a part of the history.
func (a *archiveState) summary() string {
	text := cmp.Or(safeurl.Show(a.Archive), "none for new transactions")
	if !a.point.IsZero() {
		text += fmt.Sprintf(", last recovery point %s ago", roughly(max(0, a.report.Now.Sub(a.point))))
	}
	for _, e := range a.Earlier {
		text += "; older transactions are in " + safeurl.Show(e.Address)
	}
	return text
}

func (m *Monitor) archivePart(log result[*Log], r result[archiveState]) Part {
	switch {
	case m.o.Client == nil && m.o.LogError == nil:
		return notGiven(PartArchive, "--log")
	case m.o.Client == nil:
		return Part{Name: PartArchive, Level: Unknown, Summary: "not checked, because the log is unreachable", Findings: []Finding{}}
	case r.err != nil:
		return newPart(PartArchive, "not checked", []Finding{{Level: Unknown, About: "archive", stage: waiting, Text: fmt.Sprintf("The log has not told its retention: %v.", r.err), Command: m.askLog()}})
	}
	a := r.value
	details := m.askLog()
	if log.err == nil && log.value.flags != "" {
		details = "waltz cluster retention " + log.value.flags
	}
	findings := within("archive", a.findings)
	for i, f := range findings {
		if log.err == nil && (log.value.Sight == OneProcess || log.value.Sight == InDatabase) && f.Runbook == runbook.BackupBehind && f.Level == Warn {
			findings[i].Command = verifyCommand(a.Archive) // the log's process writes its archive itself
		}
	}
	if lost := a.Lost(); len(lost) > 0 && !a.Discard {
		findings = append(findings, Finding{Level: Note, About: "archive", Text: fmt.Sprintf("An operator has accepted the loss of %s.", lost)})
	}
	if a.Discard {
		findings = append(findings, Finding{Level: Risk, About: "archive", Text: "The log discards old transactions, so a view can't be rebuilt from it."})
	}
	if a.Bytes > 0 || a.Age > 0 {
		findings = append(findings, m.trimming(log, &a, details)...)
	}
	switch {
	case a.Archive != "" || len(a.Earlier) > 0:
		return newPart(PartArchive, a.summary(), findings)
	case !a.Discard && len(a.Lost()) > 0:
		return newPart(PartArchive, "none", findings)
	case a.Discard || len(findings) > 0:
		return newPart(PartArchive, "none: the log discards old transactions", findings)
	}
	return absentPart(PartArchive, "none: the log keeps everything on its disks")
}

// trimming returns a finding for each reason that holds trimming up.
func (m *Monitor) trimming(log result[*Log], a *archiveState, details string) (all []Finding) {
	if log.err != nil || log.value.Sight == OnlyMarks {
		return []Finding{{Level: Unknown, About: "archive", Text: "Only the log's status tells whether trimming keeps up.", Command: details}}
	}
	waiting := map[string][]string{}
	for _, p := range log.value.States {
		if l := p.Leader; l != nil && l.TrimWaitsFor != "" && l.TrimTrouble != status.NoTrouble {
			waiting[l.TrimTrouble] = append(waiting[l.TrimTrouble], l.TrimWaitsFor)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(waiting)) {
		f := Finding{Level: Warn, About: "archive", Text: fmt.Sprintf("Trimming waits in %s: %s.", counted(len(waiting[reason]), "partition"), waiting[reason][0]), Command: details}
		switch reason {
		case "archive_unreachable", "archive_damaged", "archive_differs":
			f.Level = Bad
			f.Text += " The disks fill meanwhile."
			f.Command = verifyCommand(a.Archive)
			if reason == "archive_damaged" {
				f.Runbook = runbook.ArchiveDamaged
			}
		case "archive_behind":
			f.Runbook = runbook.BackupBehind
			f.Text += " The archive does not keep up, so the disks fill."
			if log.value.Sight == WholeCluster {
				f.Text += " This must keep running:"
				f.Command = fmt.Sprintf("waltz backup run %s --follow --prune-after 24h --to %s", m.o.LogFlags, shell.Quote(safeurl.Show(a.Archive))) + a.keysFlag
			}
		}
		all = append(all, f)
	}
	return all
}
