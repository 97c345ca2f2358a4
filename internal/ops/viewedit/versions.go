package viewedit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// DropOptions say how a version is dropped.
type DropOptions struct {
	Force       bool          // also drop the only version, or one that runs
	Idle        time.Duration // how long nobody must have written it
	TablesEmpty bool          // its tables are dropped or empty, so it may begin again
}

// Dropped is the result of [Drop].
type Dropped struct {
	Found   bool // the version exists, or was dropped before
	Guarded bool // its marks keep it from applying the log to its tables again
}

// Drop removes the keys, letters and heartbeats of a version. The view's own tables stay. If the version has filled
// them, its marks and kinds stay hidden, and otherwise they are removed, too. After a crash, the same call finishes
// the work.
func Drop(ctx context.Context, db viewdb.DB, v viewstate.View, o DropOptions) (out Dropped, _ error) {
	if err := refuseHosted(ctx, db, v.Name); err != nil {
		return out, err
	}
	subject := heartbeat.Subject{Kind: heartbeat.View, Name: v.Name, Version: v.Version}
	if !o.Force {
		if err := refuseInUse(ctx, db, subject, o.Idle); err != nil {
			return out, err
		}
	}

	// From here on, no instance continues with the version.
	conn := sqltable.Standard(db.Pool)
	if err := conn.Exec(ctx, viewstate.Drop(db.Dialect, v)); err != nil {
		return out, err
	}
	own, err := db.State().DroppedMarks(ctx, v)
	if err != nil || len(own) == 0 {
		return out, err
	}
	filled := slices.ContainsFunc(own, func(m viewstate.Mark) bool { return m.Applied > 0 })
	out = Dropped{Found: true, Guarded: filled && !o.TablesEmpty}

	for _, m := range own {
		if err := db.State().DeleteKeys(ctx, m.Number, viewstate.KeysPage); err != nil {
			return out, err
		}
	}
	_ = heartbeat.Forget(ctx, conn, db.Dialect, subject) // a drop needs no privilege for this
	verdicts.Forget(ctx, conn, db.Dialect, v)

	return out, sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
		if out.Guarded {
			return sqltable.ExecAll(ctx, tx, viewstate.Hide(db.Dialect, v)...)
		}

		state := viewstate.On(tx, db.Dialect)
		hasKinds, err := state.HasViewKinds(ctx)
		if err == nil && hasKinds {
			err = state.DeleteKindFacts(ctx, v)
		}
		if err != nil {
			return err
		}
		return sqltable.ExecAll(ctx, tx, viewstate.Forget(db.Dialect, v)...)
	})
}

// refuseInUse returns an error for the only version of a view, and for a version that may run.
func refuseInUse(ctx context.Context, db viewdb.DB, s heartbeat.Subject, idle time.Duration) error {
	all, err := db.State().MarksOfVersions(ctx, s.Name)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(slices.Clone(all), func(m viewstate.Mark) bool { return m.Version != s.Version })
	if len(own) == 0 {
		return nil
	}

	refused := own[0].Applied == 0 && own[0].Code == viewstate.CodeSecondView
	if len(own) == len(all) && !refused {
		return errors.New("it is the only version, and could never continue with its tables: if nothing else uses its schema or database, drop that instead; " +
			"if the view has run under two names, its tables may have every transaction twice, so rebuild it in a new schema or database; to remove it all the same, use --force")
	}
	return refuseRunning(ctx, db, s, idle)
}

// refuseHosted returns an error for a service or a sink, which has more state than a view.
func refuseHosted(ctx context.Context, db viewdb.DB, name string) error {
	host, err := hostOf(ctx, db, name)
	if err != nil || host == "" {
		return err
	}
	return fmt.Errorf("it is a %[1]s: use waltz %[1]s drop", host)
}

// hostOf returns "service" or "sink", or "" for a view with handlers.
func hostOf(ctx context.Context, db viewdb.DB, name string) (host string, _ error) {
	services, err := db.ServiceVersions(ctx)
	if err != nil {
		return "", err
	}
	if _, is := services[name]; is {
		return "service", nil
	}

	hasSinks, err := db.Catalog().Exists(ctx, viewstate.SinksTable)
	if err != nil || !hasSinks {
		return "", err
	}
	err = db.State().EachSinkVersion(ctx, name, func(viewstate.SinkVersion) { host = "sink" })
	return host, err
}

func refuseRunning(ctx context.Context, db viewdb.DB, s heartbeat.Subject, idle time.Duration) error {
	written, err := db.State().WrittenWithin(ctx, viewstate.View{Name: s.Name, Version: s.Version}, idle)
	if err != nil {
		return err
	}
	beats, err := heartbeat.Read(ctx, sqltable.Standard(db.Pool), db.Dialect, s)
	if err != nil {
		return err
	}
	if written || slices.ContainsFunc(beats, heartbeat.Beat.Alive) {
		return fmt.Errorf("an instance may still run it: stop its instances and wait for --idle %s, or use --force", idle)
	}
	return nil
}

// Accept ends the alarms of a view, and [viewstate.Unverified] without a verification. It records who has decided
// that. It returns false if the view has neither.
func Accept(ctx context.Context, db viewdb.DB, v viewstate.View, by, reason string) (found bool, _ error) {
	hasKinds, err := db.State().HasViewKinds(ctx)
	if err != nil || !hasKinds {
		return false, err
	}

	detail := fmt.Sprintf("by %s at %s, because %q", by, time.Now().UTC().Format(time.RFC3339), reason)
	err = sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
		return viewstate.On(tx, db.Dialect).EditKindFacts(ctx, v, func(facts viewstate.KindFacts, _ []viewstate.Mark) {
			found = facts.AwaitsVerification() || len(facts.Alarms()) > 0
			maps.DeleteFunc(facts, func(f viewstate.KindFact, _ string) bool { return f.Fact.IsAlarm() })
			if found {
				delete(facts, viewstate.KindFact{Fact: viewstate.Lenient})
				delete(facts, viewstate.KindFact{Fact: viewstate.Unverified})
				facts[viewstate.KindFact{Fact: viewstate.Accepted}] = detail
			}
		})
	})
	return found, err
}

// ForgetKind makes a view forget that it has handled and skipped a kind, which has a name or a header as in
// applier.Options.Ignore. Running instances with a handler store that again. It returns false if the view
// remembers neither.
func ForgetKind(ctx context.Context, db viewdb.DB, v viewstate.View, kind string) (found bool, _ error) {
	hasKinds, err := db.State().HasViewKinds(ctx)
	if err != nil || !hasKinds {
		return false, err
	}

	header := concern.HeaderOf(kind)
	err = sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
		return viewstate.On(tx, db.Dialect).EditKindFacts(ctx, v, func(facts viewstate.KindFacts, _ []viewstate.Mark) {
			if facts.Has(header, viewstate.Handled) {
				facts[viewstate.KindFact{Header: header, Fact: viewstate.Former}] = ""
			}
			for _, fact := range []viewstate.Fact{viewstate.Handled, viewstate.Skipped} {
				found = found || facts.Has(header, fact)
				delete(facts, viewstate.KindFact{Header: header, Fact: fact})
			}
		})
	})
	return found, err
}
