package pgsource

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Check examines the set-up, and changes nothing.
func (c *Conn) Check(ctx context.Context, needs []capture.Need) (*Report, error) {
	names := xslices.Map(needs, func(need capture.Need) capture.TableName { return need.Table })
	state, err := c.Inspect(ctx, names)
	if err != nil {
		return nil, err
	}
	slot, err := c.Slot(ctx)
	if err != nil {
		return nil, err
	}
	var server server
	if err := c.QueryRow(ctx, serverSQL, []provider{amazon, google, azure, neon, supabase}).Scan(&server); err != nil {
		return nil, fmt.Errorf("read the settings of the source %s: %w", c.source, err)
	}
	report := newReport()
	server.check(report, slot)
	for _, need := range needs {
		report.Problems = append(report.Problems, state.unmet(need)...)
		if t := state.Find(need.Table); t != nil && t.RowSecurity {
			report.Warnings = append(report.Warnings, Finding{Text: showTable(t.TableName) +
				" has row security, which does not apply to the log, the mirror and the views: waltz sink lint shows the grants in the target"})
		}
	}
	for _, table := range state.Tables {
		if t := state.trees[table.Identity.OID]; table.Refusal == "" && t.blocked(versionGenerated, false) {
			report.Warnings = append(report.Warnings, state.upgradeWarning(t)...)
		}
	}
	for _, step := range state.plan(report, true) {
		report.Planned = append(report.Planned, step.SQL...)
	}
	return report, nil
}

// CheckTemporary adds a problem to a report, unless the role may create temporary views.
func (c *Conn) CheckTemporary(ctx context.Context, report *Report) error {
	const query = "SELECT current_database(), current_user, has_database_privilege(current_database(), 'TEMPORARY')"
	var database, role string
	var allowed bool
	if err := c.QueryRow(ctx, query).Scan(&database, &role, &allowed); err != nil {
		return fmt.Errorf("read the role's rights in the source %s: %w", c.source, err)
	}
	if !allowed {
		report.problem(fmt.Sprintf("role %s may not create temporary views, with which the SELECTs for SQLite and MySQL are checked", show(role)),
			fmt.Sprintf("GRANT TEMPORARY ON DATABASE %s TO %s", quote(database), quote(role)))
	}
	return nil
}

// CheckStart runs the other queries of a capturer's start, if a report has no problem yet, and adds their
// failure. It creates no slot, because that would wait for the source's open transactions.
func (c *Conn) CheckStart(ctx context.Context, report *Report) {
	if len(report.Problems) > 0 {
		return
	}
	// A running capturer may have the last WAL sender.
	if err := c.tryStart(ctx); err != nil && sqltable.SQLState(err) != codeTooMany {
		report.problem("the capturer could not start: " + err.Error())
	}
}

func (c *Conn) tryStart(ctx context.Context) error {
	if _, err := c.Exec(ctx, beatSQL, c.source.object); err != nil {
		return err
	}
	if _, err := pgcopy.Horizon(ctx, c.Conn); err != nil {
		return err
	}
	replication, err := c.source.ConnectReplication(ctx)
	if err != nil {
		return err
	}
	defer HangUp(ctx, replication)
	return pgstream.DryRun(ctx, replication)
}

// server has the settings on which logical replication depends.
type server struct {
	Role                string
	Replicates          bool
	Provider            provider
	WALLevel            string
	Slots, SlotsMax     int
	Senders, SendersMax int
	Unlimited           bool // the WAL that a slot may hold
	Synchronous         string
	Application         string
}

const serverSQL = `
SELECT json_build_object(
	'Role', r.rolname,
	'Replicates', r.rolsuper OR r.rolreplication OR coalesce(pg_has_role(to_regrole('rds_replication')::oid, 'USAGE'), false),
	'Provider', (SELECT min(rolname::text) FROM pg_roles WHERE rolname = ANY ($1::text[])),
	'WALLevel', current_setting('wal_level'),
	'Slots', (SELECT count(*) FROM pg_replication_slots), 'SlotsMax', current_setting('max_replication_slots')::int,
	'Senders', (SELECT count(*) FROM pg_stat_replication WHERE application_name <> current_setting('application_name')),
	'SendersMax', current_setting('max_wal_senders')::int,
	'Unlimited', current_setting('max_slot_wal_keep_size') = '-1',
	'Synchronous', current_setting('synchronous_standby_names'),
	'Application', current_setting('application_name'))
FROM pg_roles r WHERE r.rolname = current_user`

// spare is how many slots and senders a raised limit leaves free: for the capture, and for a verification.
const spare = 4

func (s server) check(r *Report, slot Slot) {
	set := func(text, name string, value any) {
		r.Problems = append(r.Problems, s.Provider.set(text+"; the new setting needs a restart of PostgreSQL", name, value))
	}
	if s.WALLevel != "logical" {
		set(fmt.Sprintf("wal_level is %s, and must be logical", s.WALLevel), "wal_level", "logical")
	}
	if !slot.Exists && s.Slots >= s.SlotsMax {
		set(fmt.Sprintf("no replication slot is free, because max_replication_slots is %d", s.SlotsMax), "max_replication_slots", s.Slots+spare)
	}
	if !slot.Active && s.Senders >= s.SendersMax {
		set(fmt.Sprintf("no WAL sender is free, because max_wal_senders is %d", s.SendersMax), "max_wal_senders", s.Senders+spare)
	}
	if !s.Replicates {
		sql := fmt.Sprintf("ALTER ROLE %s REPLICATION", quote(s.Role))
		if s.Provider == amazon {
			sql = "GRANT rds_replication TO " + quote(s.Role)
		}
		r.problem(fmt.Sprintf("role %s may not use replication", show(s.Role)), sql)
	}
	if slot.Foreign {
		r.problem(slot.foreignText() + ": check the database in the source's address, or give the sink or capture another name")
	}
	if isSynchronous(s.Synchronous, s.Application) {
		r.Problems = append(r.Problems, synchronousProblem(s.Synchronous))
	}
	if s.Unlimited {
		const text = "max_slot_wal_keep_size is unlimited, so the slot can fill the source's disk while the capture is stopped: " +
			"set a limit that the disk can hold; past it, the tables are copied again"
		r.Warnings = append(r.Warnings, s.Provider.limitSlots(text))
	}
}

func synchronousProblem(setting string) Finding {
	return Finding{Text: fmt.Sprintf("synchronous_standby_names is %q, which matches the capture, so the application's commits could wait for it forever: "+
		"list the real standbys by their names", setting)}
}

var standbyPattern = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,()]+`)

// isSynchronous reports whether a value of synchronous_standby_names matches an application.
func isSynchronous(setting, application string) bool {
	for _, name := range standbyPattern.FindAllString(setting, -1) {
		if name = unquote(name); name == "*" || strings.EqualFold(name, application) {
			return true
		}
	}
	return false
}
