package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/metadata"
)

// checkBackups reads the backups that were given, with this process's own access.
func (m *Monitor) checkBackups(ctx context.Context) ([]Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, m.o.Timeout*3/4)
	defer cancel()
	all, err := parallel.Collect(ctx, len(m.o.Backups), len(m.o.Backups), func(ctx context.Context, i int) ([]Finding, error) {
		address := m.o.Backups[i]
		return within("backup "+safeurl.Show(address), m.checkBackup(ctx, address)), nil
	})
	return slices.Concat(all...), err
}

func (m *Monitor) checkBackup(ctx context.Context, address string) []Finding {
	c := logCopy{client: m.o.Client, address: address, run: m.backupRun(address), now: m.o.now()}
	var lost hole.List
	if c.client != nil { // if the log does not answer, the comparison says so
		short, cancel := context.WithTimeout(ctx, m.o.Timeout/4)
		defer cancel()
		r, _ := c.client.Retention(short)
		lost = r.Lost()
		if report, _ := backup.AskServers(short, c.client, true); report != nil {
			c.now = report.Now
		}
	}
	var damage []archive.Damage
	var err error
	c.Outline, damage, err = m.readBackup(ctx, address)
	switch _, damaged := errors.AsType[*backup.DamageError](err); {
	case errors.Is(err, backup.ErrNoBackup):
		return []Finding{c.missing()}
	case damaged:
		return []Finding{c.damaged(err.Error())}
	case err != nil:
		return []Finding{{Level: Unknown, Text: fmt.Sprintf("It can't be read: %v.", err), Command: verifyCommand(address)}}
	}
	damage = slices.DeleteFunc(damage, func(d archive.Damage) bool { return d.Within(lost) })
	all := slices.Concat(c.damage(damage), c.judge(ctx), m.checkNeeded(ctx, c.Needs))
	if !c.Packs {
		all = append(all, Finding{Level: Risk, Text: "It has no packs, so nothing checks or repairs it.", Command: c.command(" --packs")})
	}
	return all
}

func (m *Monitor) readBackup(ctx context.Context, address string) (o backup.Outline, damage []archive.Damage, err error) {
	store, err := m.o.OpenBackup(address)
	if err != nil {
		return o, nil, err
	}
	if c, ok := store.(interface{ Close() }); ok {
		defer c.Close()
	}
	if o, err = backup.ReadOutline(ctx, store); err == nil {
		damage, err = archive.NotedDamage(ctx, store)
	}
	return o, damage, err
}

// checkNeeded names and probes the earlier backups on which a backup depends.
func (m *Monitor) checkNeeded(ctx context.Context, e *metadata.EarlierArchive) (all []Finding) {
	for seen := map[string]bool{}; e != nil && !seen[e.Address]; {
		seen[e.Address] = true
		text := "Its first transactions are still only in " + safeurl.Show(e.Address)
		o, _, err := m.readBackup(ctx, e.Address)
		if err == nil && o.ClusterKey != e.ClusterKey {
			err = backup.ErrOtherLog
		}
		if err != nil {
			text += fmt.Sprintf(", which can't be read (%v). Bring it back, or let this backup run until it is whole.", err)
			return append(all, Finding{Level: Bad, Text: text, Command: verifyCommand(e.Address)})
		}
		all = append(all, Finding{Level: Note, Text: text + ". Keep that backup."})
		e = o.Needs
	}
	return all
}

func (m *Monitor) backupPart(r result[[]Finding], a result[archiveState]) Part {
	switch {
	case r.err != nil:
		text := fmt.Sprintf("It can't be checked: %v.", r.err)
		return newPart(PartBackup, "not checked", []Finding{{Level: Unknown, About: "backup", Text: text, Command: verifyCommand(m.o.Backups[0])}})
	case len(m.o.Backups) > 0:
		return newPart(PartBackup, strings.Join(xslices.Map(m.o.Backups, safeurl.Show), ", "), r.value)
	case a.value.Archive != "":
		return absentPart(PartBackup, "only the archive, which is a backup")
	}
	p := notGiven(PartBackup, "--backup")
	if m.o.LogDatabase != "" {
		p.Summary += "; a backup of the database has the log, but is not checked"
	} else if m.o.Client != nil && a.err == nil {
		p.risks = []Finding{{Level: Risk, About: "backup", Text: "No backup is known. Make one with waltz backup run, and name it with --backup.", Runbook: runbook.BackupBehind}}
	}
	return p
}

func (m *Monitor) backupRun(address string) string {
	return fmt.Sprintf("waltz backup run %s --to %s", m.o.LogFlags, shell.Quote(safeurl.Show(address)))
}

func verifyCommand(address string) string {
	return "waltz backup verify --from " + shell.Quote(safeurl.Show(address))
}
