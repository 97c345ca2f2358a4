package service

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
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

	// The verdict on the rows is in the deploy metadata, where running instances and earlier releases keep theirs.
	err = c.editMetadata(ctx, db, func(r *registry.Record) {
		if !v.rowsEqual() {
			r.Damaged = time.Now().UTC()
		} else if r.Damaged.Equal(v.KnownDamage) { // what an instance has found during the replay stays
			r.Damaged = time.Time{}
		}
		v.KnownDamage = r.Damaged
	})
	if err != nil {
		return v, err
	}

	v.addChecksTo(recording, c.program.HasOwnSQL())
	return v, recording.Store(ctx, db)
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

// editMetadata changes the deploy metadata in the database of the candidate's Version, without an instance.
func (c candidate) editMetadata(ctx context.Context, db *sql.DB, change func(*registry.Record)) error {
	return sqltable.InTransaction(ctx, db, func(tx sqltable.Conn) error {
		return deploy.Edit(ctx, viewstate.On(tx, anydb.Of(c.options.Database).Dialect), c.name, func(r *registry.Record) error {
			change(r)
			return nil
		})
	})
}
