package health

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// judgeVerdict adds what verifications have recorded.
func (in *inspector) judgeVerdict(ctx context.Context, v *View, db viewdb.DB) error {
	conn := sqltable.Standard(db.Pool)
	hidden, err := verdicts.Hidden(ctx, conn, db.Dialect)
	if err != nil {
		return err
	}
	if hidden {
		const text = "Its processes and the results of its verifications are not checked. Grant this user SELECT on " + heartbeat.Table + "."
		v.Findings = append(v.Findings, notChecked(checkHeartbeats, text))
		return nil
	}

	entries, err := verdicts.Read(ctx, conn, db.Dialect, v.stored())
	if err != nil {
		return err
	}
	if v.kind == "sink" && v.Role == Active { // it may be captured, which only its file tells
		shared, err := verdicts.Read(ctx, conn, db.Dialect, viewstate.View{Name: v.Name})
		if err != nil {
			return err
		}
		entries = append(entries, shared...)
	}

	if checks := entries.Differing(); len(checks) > 0 {
		in.addDifferences(v, checks)
	}

	// One note is enough, although a program may have several version tables.
	for _, e := range entries {
		if text := unverified(ctx, db, e); text != "" {
			v.notice("", text)
			v.risk(text)
			break
		}
	}
	return nil
}

func (in *inspector) addDifferences(v *View, checks []string) {
	text := fmt.Sprintf("A verification has found differences in %q. ", checks)
	var command string
	switch v.kind {
	case "sink":
		text += "This lists them with their repair, and ends the alarm if they are gone:"
		command = in.source.Command("verify")
	case "service":
		text += "Deploy a higher Version, or repair the rows and verify again. A table of own SQL also needs --scratch:"
		command = strings.TrimSpace("PROGRAM verify " + in.source.dbFlag() + " " + in.o.LogFlags)
	default:
		text += "Its decisions may be wrong. Repair the rows, and record a verification that passes. " +
			"Or rebuild it in a new schema or database. If it has discards, record them in the log first:"
		command = fmt.Sprintf("waltz log void --discards-of %s %s %s", shell.Quote(v.Name), dbFlag(v.place, in.source.environ...), cmp.Or(in.o.LogFlags, `--log "$LOG"`))
	}
	v.addWith(runbook.ViewMisfit, Bad, text, command)
}

// unverified returns why the migrations that an entry has seen may not be those of the database, or "".
func unverified(ctx context.Context, db viewdb.DB, e verdicts.Entry) string {
	if e.Migrations == nil {
		return ""
	}

	now, err := e.Migrations.Current(ctx, sqltable.Standard(db.Pool), db.Dialect)
	if err != nil {
		return fmt.Sprintf("It may have been migrated after its last verification: %v.", err)
	}
	if now == *e.Migrations && e.EarlierRelease == 0 {
		return ""
	}

	then := *e.Migrations
	text := "It was migrated, and is not verified since. Its last verification was at %s, with migration %d, "
	switch {
	case now == then:
		then.Version = e.EarlierRelease
		text = "An earlier release has started, and it is not verified since. Its last verification was at %s. " +
			"That release has only the migrations up to %d, so it may have left rows unwritten, because the database has migration %d."
	case now.Rows == then.Rows && now.LastID == then.LastID: // the table is unchanged
		text = "Its last verification, at %s, was by a release that has only the migrations up to %d, but the database has migration %d."
	case now.Version == then.Version:
		text += "and the database has migration %d again, but goose has undone or applied migrations meanwhile, as goose redo does."
	default:
		text += "and the database now has migration %d."
	}
	return fmt.Sprintf(text, e.At.Format(time.RFC3339), then.Version, now.Version) + " Record a verification with the release that has these migrations."
}

// judgeDropped adds the tables of a service that are missing.
func (v *View) judgeDropped(ctx context.Context, db viewdb.DB) error {
	if v.kind != "service" {
		return nil
	}

	dropped, err := db.State().DroppedTables(ctx, v.Name)
	for _, table := range dropped {
		text := fmt.Sprintf("Its table %s is missing. Deploy a higher Version, or restart the instances on an empty database. "+
			"Don't load that table alone from a dump, because it would lack the later events.", table)
		v.addWith(runbook.ViewMisfit, Bad, text, "")
	}
	return err
}
