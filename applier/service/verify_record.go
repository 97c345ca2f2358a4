package service

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func verifyAndRecord(ctx context.Context, c candidate) (*Verification, error) {
	db, err := c.openOwnVersion(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	recording, unrecorded := verdicts.Begin(ctx, db, anydb.Of(c.options.Database).Dialect, viewstate.Service(c.name))

	v, err := verifyTables(ctx, c)
	if err != nil {
		return nil, err
	}
	if unrecorded != nil {
		v.NotRecorded = unrecorded.Error()
		return v, nil
	}

	wrong := v.wrongTables(c.program)
	exact := len(wrong) == 0 || v.ranOwnFunctions(ctx, c)

	// The verdict on the rows is in the deploy metadata, where running instances and earlier releases keep theirs.
	err = c.editMetadata(ctx, db, func(r *registry.Record) {
		if !v.rowsEqual() {
			r.Damaged = time.Now().UTC()
		} else if r.Damaged.Equal(v.KnownDamage) { // what an instance has found during the replay stays
			r.Damaged = time.Time{}
		}
		if exact {
			r.Wrong = wrong
		}
		v.KnownDamage = r.Damaged
	})
	if err != nil {
		return v, err
	}

	v.addChecksTo(recording, c.program.HasOwnSQL())
	return v, recording.Store(ctx, db)
}

// wrongTables returns the tables whose rows or indexes differ from the replay.
func (v *Verification) wrongTables(p *model.Program) (all []string) {
	for _, t := range v.Tables {
		if t.Missing+t.Surplus+t.Differing > 0 {
			all = append(all, t.Name)
		}
	}
	for _, ix := range p.Indexes() {
		found := xslices.Find(v.Indexes, func(one VerifiedIndex) bool { return one.Name == ix.String() })
		if found.Missing != 0 || found.Surplus != 0 {
			all = xslices.AppendNew(all, ix.Table.Name)
		}
	}
	return all
}

// ranOwnFunctions reports whether the replay has run the functions that have written the tables, as far as the log and
// their samples tell. The verification of an edited build must not stop the decisions of the one that serves.
func (v *Verification) ranOwnFunctions(ctx context.Context, c candidate) bool {
	if slices.ContainsFunc(v.Kinds, func(k VerifiedKind) bool { return k.First != "" }) {
		return false
	}
	return preflight.WithTables(ctx, c.forChecks(), func(replay.Options) error { return nil }) == nil
}

// addChecksTo adds the checks that have run to a recording. It clears those for which the program has no subject.
func (v *Verification) addChecksTo(recording *verdicts.Recording, hasOwnSQL bool) {
	for _, check := range v.Checks {
		if len(check.Unchecked) == 0 {
			recording.Add(check.Name, len(check.Problems) > 0)
		}
	}

	recording.Clear(func(name string) bool {
		if strings.HasPrefix(name, verdicts.TablePrefix) {
			return !hasOwnSQL
		}
		declared := slices.ContainsFunc(v.Checks, func(c VerifiedCheck) bool { return c.Name == name })
		return (name == checkFollowed || strings.HasPrefix(name, reportPrefix)) && !declared
	})
	v.Unresolved = recording.Open()
}

// editMetadata changes the deploy metadata in the database of the candidate's Version, without an instance. If the
// verdict on the rows changes, running instances read it, and forget their rows.
func (c candidate) editMetadata(ctx context.Context, db *sql.DB, change func(*registry.Record)) error {
	return sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		state := viewstate.On(tx, anydb.Of(c.options.Database).Dialect)
		return deploy.Edit(ctx, state, c.name, func(r *registry.Record) error {
			was := *r
			change(r)
			if r.Damaged.Equal(was.Damaged) && slices.Equal(r.Wrong, was.Wrong) {
				return nil
			}
			return state.RaiseEpochs(ctx, viewstate.Service(c.name))
		})
	})
}
