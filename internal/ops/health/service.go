package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/outline"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// services adds the roles of the services' versions, and their reactions.
func (in *inspector) services(ctx context.Context) error {
	if len(in.Views) == 0 {
		return nil
	}
	found, err := servicedb.Find(ctx, in.source.DB)
	if err != nil {
		return err
	}
	db := in.source.dbFlag()
	for _, skipped := range found.Skipped {
		text := fmt.Sprintf("Its services can't be checked: %v.", skipped.Err)
		in.Findings = append(in.Findings, Finding{Level: Unknown, About: skipped.Place.Name, Text: text, Command: "waltz service status " + db})
	}
	for _, name := range in.names() {
		versions := found.Of(name)
		if active := slices.IndexFunc(versions, func(v servicedb.Version) bool { return v.Active }); active >= 0 {
			f := in.readFleet(ctx, versions)
			if in.isRetired(ctx, f) {
				for _, v := range in.named(name) {
					v.kind = "service"
					v.Role = Retired
					v.notice("", "It is retired, so its tables no longer follow the log.")
				}
				continue
			}

			in.fleets = append(in.fleets, f)
			in.beats = append(in.beats, f.Beats...)
			for _, v := range in.named(name) {
				own := xslices.Find(versions, func(one servicedb.Version) bool { return one.Version == v.Version })
				v.ofService(versions[active].Version, own.Serving, db)
				v.service = own.Inventory
				v.details = fmt.Sprintf("waltz service status %s %s %s", shell.Quote(name), db, in.o.LogFlags)
			}
		}
		if in.source.Only != "" {
			continue
		}
		if err := in.addReactions(ctx, name); err != nil {
			f := Finding{Level: Unknown, About: "service " + name, Text: fmt.Sprintf("Its reactions can't be checked: %v.", err), Command: "waltz reaction list " + db}
			in.ReactionFindings = append(in.ReactionFindings, f)
		}
	}
	return nil
}

// isRetired reports whether a service has stopped, and the log says that it was retired. The readers of its reports
// must still learn that those are out of date.
func (in *inspector) isRetired(ctx context.Context, f fleet) bool {
	if len(f.alive()) > 0 || in.o.Client == nil || in.source.Only != "" {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/8)
	defer cancel()
	c, err := contract.Load(ctx, in.o.Client) // without an answer, the service counts as down
	return err == nil && c.Entry(f.name).Retired
}

// ConcernsService reports whether a finding of a verdict is about a service, its reactions or its whole
// database. The name "" stands for any service.
func (f Finding) ConcernsService(name string) bool {
	words := strings.FieldsFunc(f.About, func(r rune) bool { return strings.ContainsRune(" ,/", r) })
	if len(words) < 2 {
		return true
	}
	if words[0] == "service" || words[0] == "reaction" {
		return name == "" || words[1] == name
	}
	return words[0] != "sink" && words[0] != "view"
}

// ofService sets the role of a service's version. db is the flag that names the service's database.
func (v *View) ofService(active int, serving bool, db string) {
	v.kind = "service"
	v.drop = fmt.Sprintf("waltz service drop %s --version %d %s", shell.Quote(v.Name), v.Version, db)
	switch {
	case v.Version == active, serving: // after a rollback, SQL readers may see one version while another serves
		v.Role = Active
	case v.Version > active:
		v.Role = Building
	default:
		v.Role = Retired
		v.add(Note, "A later version serves. When no instance of this one is left, remove it:", v.drop)
	}
}

// judgeAlarms adds the mistakes that the instances of a service have found in committed transactions.
func (in *inspector) judgeAlarms(ctx context.Context, v *View, db viewdb.DB) error {
	if v.kind != "service" {
		return nil
	}

	facts, err := db.State().OptionalKindFacts(ctx, v.stored())
	for _, alarm := range facts.Alarms() {
		text := "An instance has found that " + alarm + ". Check the decisions that it has made. Then end this alarm:"
		v.addWith(runbook.ViewMisfit, Bad, text, in.viewCommand(v, "accept")+` --reason "${WHY:?}"`)
	}
	return err
}

// addTableRisks adds what people have done to the tables of a service.
func (v *View) addTableRisks(ctx context.Context, db viewdb.DB) error {
	if v.kind != "service" {
		return nil
	}

	all := xslices.Map(v.service.Relations, func(r sqlcatalog.Relation) string { return r.Name })
	risks, err := db.Catalog().Risks(ctx, v.service.Tables, all)
	for _, risk := range risks {
		v.risk("In its database, " + risk.Text + ".")
	}
	return err
}

// addReports adds the reports of a service that are not ready. Other views have none.
func (v *View) addReports(ctx context.Context, db viewdb.DB) error {
	state := db.State().Reports(v.Name)
	if exists, err := db.Catalog().Exists(ctx, state.MarksTable); err != nil || !exists {
		return err
	}
	marks, err := state.Summary(ctx)
	if err != nil || marks.Stamp == "" {
		return err
	}
	if marks.Outdated > 0 {
		v.Broken = true
		v.addWith(runbook.ReportBroken, Bad, "Its reports are broken, because its tables were written without them. Stop the instances that have no reports.", "")
	}

	prefix := viewstate.ReportsPrefix(v.Name)
	views, err := outline.Read(ctx, sqltable.Standard(db.Pool), db.Dialect, prefix, prefix)
	if err == nil {
		v.store = prefix
		v.addBroken(views.Broken)
	}
	return err
}
