package fixednames

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// idleAfter is how long a version must have been without an instance before it loses its names.
const idleAfter = 5 * time.Second

func (n Names) inventory(ctx context.Context, db *sql.DB) (viewstate.Inventory, error) {
	services, err := viewstate.On(sqltable.Standard(db), n.Dialect).Services(ctx)
	return services[n.Service], err
}

func (n Names) subject(version int) heartbeat.Subject {
	return heartbeat.Subject{Kind: heartbeat.Service, Name: n.Service, Version: version}
}

// idle reports whether the version in a database has had no instance lately. It also returns the heartbeats.
func (n Names) idle(ctx context.Context, db *sql.DB, version int) (bool, []heartbeat.Beat, error) {
	conn := sqltable.Standard(db)
	beats, err := heartbeat.Read(ctx, conn, n.Dialect, n.subject(version))
	if err != nil || slices.ContainsFunc(beats, func(b heartbeat.Beat) bool { return b.Alive() || b.Age < idleAfter }) {
		return false, beats, err
	}

	written, err := viewstate.On(conn, n.Dialect).WrittenWithin(ctx, viewstate.Service(n.Service), idleAfter)
	return err == nil && !written, beats, err
}

// moveAside renames the tables and views of the version in the first database, once that is idle. It reports whether
// their names are free. After an error, readers may get old rows.
func (n Names) moveAside(ctx context.Context, from Source) (free bool, _ error) {
	left, ready, err := n.planMove(ctx, from)
	if err != nil || !ready || len(left) == 0 {
		return ready, err
	}

	err = n.locked(ctx, func(ctx context.Context) (err error) {
		left, ready, err = n.planMove(ctx, from) // another instance may have been faster
		if err != nil || !ready || len(left) == 0 {
			return err
		}

		// This waits for a running batch, and keeps out all later ones.
		err = sqltable.InTransaction(ctx, n.DB, func(tx sqltable.Conn) error {
			return viewstate.On(tx, n.Dialect).MarkAside(ctx, n.Service, xslices.Map(left, func(r sqlcatalog.Relation) string { return r.Name }))
		})
		if err != nil {
			return err
		}
		if err := n.rename(ctx, left, func(name string) string { return viewstate.AsidePrefix + name }); err != nil {
			return errors.Join(err, n.unmarkUnmoved(ctx))
		}
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("move the old tables aside: %w; %s", err, remedy)
	}
	return ready, nil
}

// unmarkUnmoved ends the mark if no table has moved, as when the user may not rename them. Otherwise the old version
// would count as aside.
func (n Names) unmarkUnmoved(ctx context.Context) error {
	first, err := n.inventory(ctx, n.DB)
	if err != nil || slices.ContainsFunc(first.Relations, isAside) {
		return err
	}
	return sqltable.InTransaction(ctx, n.DB, func(tx sqltable.Conn) error {
		return viewstate.On(tx, n.Dialect).MarkAside(ctx, n.Service, nil)
	})
}

const remedy = "SQL readers get old rows until you remove that cause, run waltz service drop for the old version, or set Options.ReaderPrefix"

// planMove returns the relations that still have their names, and whether they can move now.
func (n Names) planMove(ctx context.Context, from Source) (left []sqlcatalog.Relation, ready bool, _ error) {
	services, err := viewstate.On(sqltable.Standard(n.DB), n.Dialect).Services(ctx)
	first := services[n.Service]
	if err != nil || first.Version == 0 {
		return nil, err == nil, err
	}
	left = slices.DeleteFunc(slices.Clone(first.Relations), isAside)
	unknown, err := n.unknownTables(ctx, from, services)
	if err != nil || len(left)+len(unknown) == 0 {
		return nil, err == nil, err
	}

	idle, beats, err := n.idle(ctx, n.DB, first.Version)
	follows := func(b heartbeat.Beat) bool { return b.Alive() && (!b.Starting || len(b.Admit) > 0) }
	switch {
	case err != nil || slices.ContainsFunc(beats, follows):
		return left, false, err
	case len(beats) == 0:
		err = errors.New("no instance has reported since its last start")
	case !idle && (beats[0].Starting || beats[0].Error != ""):
		err = errors.New("its instance is starting, or keeps failing")
	case !idle:
		return left, false, nil
	case len(unknown) > 0:
		err = fmt.Errorf("the old table %s is not of Options.Tables: rename or drop it yourself", unknown[0])
	case !beats[0].MovesBack:
		err = fmt.Errorf("it has last run with Waltz %s, which could not move the tables back in a rollback", beats[0].Release)
	default:
		err = n.checkMovable(ctx, from, left, services)
	}
	if err != nil {
		return left, false, fmt.Errorf("the tables of version %d keep their names: %w; %s", first.Version, err, remedy)
	}
	return left, true, nil
}

func isAside(r sqlcatalog.Relation) bool { return strings.HasPrefix(r.Name, viewstate.AsidePrefix) }

// unknownTables returns the tables that both versions have, and that no service has declared. The application's own
// migrations have made them.
func (n Names) unknownTables(ctx context.Context, from Source, services map[string]viewstate.Inventory) (all []string, _ error) {
	if !from.OwnSQL {
		return nil, nil
	}

	var declared []sqlcatalog.Relation
	for _, service := range services {
		declared = append(declared, service.Relations...)
	}
	old, err1 := n.catalog(n.DB).Relations(ctx)
	active, err2 := n.catalog(from.DB).Relations(ctx)
	for _, r := range old {
		hasRows := !r.View && !strings.HasPrefix(r.Name, "waltz_") && r.Name != "goose_db_version"
		if hasRows && slices.Contains(active, r) && !slices.Contains(declared, r) {
			all = append(all, r.Name)
		}
	}
	return all, errors.Join(err1, err2)
}

// checkMovable returns an error if a move would take a table from somebody else, or leave a reader on it.
func (n Names) checkMovable(ctx context.Context, from Source, left []sqlcatalog.Relation, services map[string]viewstate.Inventory) error {
	active, err := n.inventory(ctx, from.DB)
	if err != nil {
		return err
	}

	first := services[n.Service]
	moves := func(name string) bool {
		return strings.HasPrefix(name, "waltz_") || slices.Contains(first.Relations, sqlcatalog.Relation{Name: name, View: true})
	}
	for _, r := range left {
		report := slices.Contains(sqlviews.Names(first.Declared.Views), r.Name)
		declared := report || slices.Contains(first.Tables, r.Name)
		switch {
		case len(viewstate.AsidePrefix+r.Name) > nameBytesMax:
			return fmt.Errorf("the name %s is too long", r.Name)
		case !declared && !slices.Contains(active.Relations, r):
			return fmt.Errorf("this version lacks %s of Options.Tables, which another program may use", r.Name)
		case r.View && !report && n.Dialect == sqldialect.SQLite:
			return fmt.Errorf("SQLite can't rename the view %s", r.Name)
		}

		for name, other := range services {
			if name != n.Service && slices.Contains(other.Relations, r) {
				return fmt.Errorf("the service %s uses %s, too", name, r.Name)
			}
		}

		dependents, err := n.catalog(n.DB).Dependents(ctx, r.Name)
		if err != nil {
			return err
		}
		if dependents = slices.DeleteFunc(dependents, moves); len(dependents) > 0 {
			return fmt.Errorf("%s would stay with the old %s: drop it, and create it again after the switch", dependents[0], r.Name)
		}
	}
	return nil
}

// rename renames relations. SQLite can't rename the view of a report, so it is dropped, and the version's next start repairs it.
func (n Names) rename(ctx context.Context, all []sqlcatalog.Relation, to func(name string) string) error {
	d := n.Dialect
	var statements []string
	for _, r := range all {
		switch {
		case d == sqldialect.MySQL:
			statements = append(statements, "RENAME TABLE "+d.Quote(r.Name)+" TO "+d.Quote(to(r.Name)))
		case d == sqldialect.SQLite && r.View:
			statements = append(statements, "DROP VIEW "+d.Quote(r.Name))
		default:
			statements = append(statements, "ALTER TABLE "+d.Quote(r.Name)+" RENAME TO "+d.Quote(to(r.Name)))
		}
	}
	return sqlviews.Briefly(ctx, n.DB, d, statements)
}

// Taken reports whether a later version has the plain names, or has begun to take them.
func (n Names) Taken(ctx context.Context) (bool, error) {
	own, _, err := n.rows(ctx)
	if err != nil || n.arePlain(own) {
		return err == nil, err
	}

	first, err := n.inventory(ctx, n.DB)
	return first.Aside != nil, err
}

// MoveBack gives the version in the first database its names again, before its start. If readers are in the way, the
// error is a [sqlviews.ErrInUse].
func (n Names) MoveBack(ctx context.Context, version int) error {
	return n.locked(ctx, func(ctx context.Context) error {
		own, _, err := n.rows(ctx)
		if err == nil && n.arePlain(own) {
			err = n.apply(ctx, &change{was: own})
		}
		if err != nil {
			return err
		}

		first, err := n.inventory(ctx, n.DB)
		if err != nil || first.Aside == nil {
			return err
		}
		moved := slices.DeleteFunc(first.Relations, func(r sqlcatalog.Relation) bool { return !isAside(r) })
		if err := n.rename(ctx, moved, func(name string) string { return strings.TrimPrefix(name, viewstate.AsidePrefix) }); err != nil {
			return err
		}

		// Without heartbeats, the tables stay until the instance that is starting has reported, and ended.
		return sqltable.InTransaction(ctx, n.DB, func(tx sqltable.Conn) error {
			if err := heartbeat.Forget(ctx, tx, n.Dialect, n.subject(version)); err != nil {
				return err
			}
			return viewstate.On(tx, n.Dialect).MarkAside(ctx, n.Service, nil)
		})
	})
}
