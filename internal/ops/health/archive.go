package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

// archiveRest is the rest between two reads of the archive. A server may fetch a whole pack for one.
const archiveRest = 30 * time.Second

// archive is what a client sees of a log's archive.
type archive struct {
	waltz.Retention
	trimmed bool  // the partition that was tried has transactions only there
	readErr error // why one of them can't be read
}

// partitionsTried limits the search for a partition that is trimmed.
const partitionsTried = 8

// checkArchive reads one archived transaction through the log, so it needs no access to the store.
func (m *Monitor) checkArchive(ctx context.Context) (a archive, err error) {
	c := m.o.Client
	a.Retention, err = c.Retention(ctx)
	if err != nil || a.Archive == "" {
		return a, err
	}
	for p := range waltz.Partition(min(c.Partitions(), partitionsTried)) {
		b, err := c.Bounds(ctx, p)
		if err != nil {
			return a, err
		}
		if b.LocalStart > b.First {
			a.readErr = m.readArchived(ctx, p, b.LocalStart-1)
			a.trimmed = true
			break
		}
	}
	return a, nil
}

// readArchived makes a server read a transaction from the archive's store. The server may answer a fetch
// from its cache, as after the last check, but never a search by time.
func (m *Monitor) readArchived(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	ctx, cancel := context.WithTimeout(ctx, m.o.Timeout/2)
	defer cancel()
	fetched, err := m.o.Client.Fetch(ctx, p, []waltz.ID{id})
	if err != nil {
		return err
	}
	_, err = m.o.Client.At(ctx, p, fetched[0].Time)
	if errors.Is(err, waltz.ErrTrimmed) { // the store has answered, and earlier transactions were given up
		return nil
	}
	return err
}

func (m *Monitor) archivePart(log result[*Log], r result[archive]) Part {
	switch {
	case m.o.Client == nil && m.o.LogError == nil:
		return notGiven(PartArchive, "--log")
	case m.o.Client == nil:
		return Part{Name: PartArchive, Level: Unknown, Summary: "not checked, because the log is unreachable", Findings: []Finding{}}
	case r.err != nil:
		return newPart(PartArchive, "not checked", []Finding{{Level: Unknown, About: "archive", Text: fmt.Sprintf("The log has not told its retention: %v.", r.err), Command: m.askLog()}})
	}
	a := r.value
	details := m.askLog()
	if log.err == nil && log.value.flags != "" {
		details = "waltz cluster retention " + log.value.flags
	}
	var findings []Finding
	if a.readErr != nil {
		text := fmt.Sprintf("An archived transaction can't be read (%v). Bring the archive back, or give the servers access to it.", a.readErr)
		findings = append(findings, Finding{Level: Bad, About: "archive", Text: text, Command: "waltz backup verify --from " + shell.Quote(safeurl.Show(a.Archive))})
	}
	if a.Bytes > 0 || a.Age > 0 {
		findings = append(findings, m.trimming(log, a.Archive, details)...)
	}
	switch {
	case a.Archive != "" && !a.trimmed:
		return newPart(PartArchive, safeurl.Show(a.Archive)+", not read yet: nothing is trimmed", findings)
	case a.Archive != "":
		return newPart(PartArchive, safeurl.Show(a.Archive), findings)
	case a.Discard || len(findings) > 0:
		return newPart(PartArchive, "none: the log discards old transactions", findings)
	}
	return absentPart(PartArchive, "none: the log keeps everything on its disks")
}

// trimming returns a finding for each reason that holds trimming up.
func (m *Monitor) trimming(log result[*Log], address, details string) (all []Finding) {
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
		case "":
			f.Level = Unknown
			f.Text += " A server of an earlier release does not tell whether that is normal."
		case "archive_unreachable", "archive_damaged", "archive_differs":
			f.Level = Bad
			f.Text += " The disks fill meanwhile."
			f.Command = "waltz backup verify --from " + shell.Quote(safeurl.Show(address))
		case "archive_behind":
			f.Text += " The archive does not keep up, so the disks fill."
			if log.value.Sight == WholeCluster {
				f.Text += " This must keep running:"
				f.Command = fmt.Sprintf("waltz backup run %s --follow --prune-after 24h --to %s", m.o.LogFlags, shell.Quote(safeurl.Show(address)))
			}
		}
		all = append(all, f)
	}
	return all
}
