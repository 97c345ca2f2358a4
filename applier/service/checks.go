package service

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/catalog"
	"github.com/waltz-log/waltz/applier/service/internal/envelope"
	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// checks protect a service from what its own SQL may get wrong. docs/services/own-sql.md describes them.
// Open fills the maps, and nothing changes them later.
type checks struct {
	db         sideDoor
	places     chan struct{} // has a token for each SQL transaction of a check
	spellings  map[waltz.LockName]*spellings
	rehearsals map[*kind]*rehearsals // nil if they are turned off
}

// asidesMax limits the connections that checks take from the applier.
const asidesMax = 4

// sideDoor runs SQL transactions beside those of the applier, with the same handles.
type sideDoor interface {
	hasAside() bool
	aside(ctx context.Context, keep bool, work func(context.Context, SQL) error) error
	fault(err error) (applier.Fault, bool)
}

// asider is a database with SQL transactions that move no mark. Without keep, they are rolled back.
type asider[W any] interface {
	Aside(ctx context.Context, keep bool, work func(context.Context, W) error) error
}

func (a applied[W, R]) hasAside() bool {
	_, has := a.Database().(asider[W])
	return has
}

func (a applied[W, R]) aside(ctx context.Context, keep bool, work func(context.Context, SQL) error) error {
	return a.Database().(asider[W]).Aside(ctx, keep, func(ctx context.Context, tx W) error {
		return unpanicked(func() error { return work(ctx, a.write(tx)) })
	})
}

func (a applied[W, R]) fault(err error) (applier.Fault, bool) { return a.Database().Fault(err) }

// unpanicked calls a function of the application. If it panics, that is an error.
func unpanicked(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	return f()
}

// contentionsMax is how often a check begins again after it has lost to others that wanted the same locks.
const contentionsMax = 3

// aside calls work in an SQL transaction of its own. Without keep, that is rolled back.
func (s *Service) aside(ctx context.Context, keep bool, work func(context.Context, View) error) error {
	if err := acquire(ctx, s.checks.places); err != nil {
		return err
	}
	defer func() { <-s.checks.places }()
	for n := 0; ; n++ {
		err := s.checks.db.aside(ctx, keep, func(ctx context.Context, tx SQL) error { return work(ctx, View{tx, s.dialect}) })
		if err == nil || n == contentionsMax || ctx.Err() != nil || !s.view.contended(err) {
			return err
		}
	}
}

func acquire(ctx context.Context, places chan<- struct{}) error {
	select {
	case places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// openChecks looks at the tables, which exist now. What it may not do there only costs a warning.
func (s *Service) openChecks(ctx context.Context, database Database, o *Options) (err error) {
	s.checks = checks{db: s.view.(sideDoor), places: make(chan struct{}, asidesMax)}
	if !s.checks.db.hasAside() {
		return nil
	}
	ownSQL := false
	if !o.NoRehearsals {
		s.checks.rehearsals = map[*kind]*rehearsals{}
	}
	for _, k := range s.events.all {
		if ownSQL = ownSQL || k.apply != nil; !o.NoRehearsals {
			s.checks.rehearsals[k] = &rehearsals{turn: make(chan struct{}, 1)}
		}
	}
	if !ownSQL {
		return nil
	}
	db, err := database.openDB()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if s.dialect != sqltable.SQLite { // its columns take everything
		if err := s.surveyColumns(ctx, conn{Standard(db)}); err != nil {
			return err
		}
	}
	return s.openSpellings(ctx, conn{Standard(db)})
}

// goWithout warns that a check can't be made. It returns err if that passes, because the next start may succeed.
func (s *Service) goWithout(ctx context.Context, err error, text string, args ...any) error {
	if ctx.Err() != nil || s.view.passes(err) {
		return fmt.Errorf("look at the tables: %w", err)
	}
	s.logger.Warn(text, append(args, "error", err)...)
	return nil
}

// surveyColumns finds out which values need no rehearsal.
func (s *Service) surveyColumns(ctx context.Context, c conn) error {
	all, err := catalog.All(ctx, c, s.dialect)
	if err != nil {
		s.checks.rehearsals = nil
		return s.goWithout(ctx, err, "transactions are not rehearsed, because the service can't read the catalog")
	}
	var narrow []string
	for i := range all {
		column := &all[i]
		own := s.record.program.Own
		if _, created := own[strings.ToLower(column.Table)]; s.dialect == sqltable.MySQL && !column.Unicode() && (created || len(own) == 0) {
			narrow = append(narrow, fmt.Sprintf("%s.%s (%s)", column.Table, column.Name, column.Charset))
		}
		if column.Permanent && s.checks.rehearsals != nil {
			s.checks.rehearsals = nil
			s.logger.Warn("transactions are not rehearsed, because a rollback would not undo changes of a table: give it ENGINE=InnoDB", "table", column.Table)
		}
	}
	if len(narrow) > 0 {
		s.logger.Warn("some columns can't hold all characters: use ALTER TABLE ... CONVERT TO CHARACTER SET utf8mb4", "columns", strings.Join(narrow[:min(len(narrow), 20)], ", "))
	}
	ordinary := catalog.Ordinary(all)
	for k, r := range s.checks.rehearsals {
		if k.apply != nil {
			r.fitted = envelope.New(ordinary)
		}
	}
	return nil
}

// checkPut returns why the transaction of a decision must not be appended. Keys are claimed last, so that one which is refused claims none.
func (d *Decision) checkPut() error {
	if r := d.s.checks.rehearsals[d.put.kind]; r != nil {
		if err := d.checkFit(r); err != nil {
			return err
		}
		if err := d.checkChanges(r); err != nil {
			return err
		}
	}
	return d.checkSpellings(true)
}

// checkDecline returns the error with which a decision ends. One that has declined on another spelling of a key
// may have read an old value, because the memory does not learn of changes under that spelling.
func (d *Decision) checkDecline(err error) error {
	if len(d.s.checks.spellings) == 0 || d.err != nil || !declines(err) {
		return err
	}
	if refused := d.checkSpellings(false); refused != nil {
		return refused
	}
	return err
}
