package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/ownsql"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// readsEntity reports whether a decision has read anything with the application's own SQL.
func (d *Decision) readsEntity() bool {
	return slices.ContainsFunc(d.reads, func(r model.Read) bool { return r.Of.Table == nil })
}

// checkEntities returns an error if the SQL of an entity that was read names a table whose changes don't take its lock.
func (d *Decision) checkEntities() error {
	for i := range d.reads {
		of := d.reads[i].Of
		if of.Table != nil {
			continue
		}
		if t := d.by.program.QueriedFollowed(of.Entity.Names); t != nil {
			return fmt.Errorf("entity %s: %w", of.Name(), model.FollowedError(t))
		}
		if k, t := d.by.program.UndeclaredWriter(of); k != nil {
			return fmt.Errorf("the entity %s reads the table %s, which the kind %q changes without naming entities, so no lock protects the decision: "+
				"declare the kind with On, too, and with Changes or ChangesNothing", of.Name(), t.Name, k.Name)
		}
	}
	return nil
}

// checkPut returns why the transaction of a decision must not be appended.
func (d *Decision) checkPut() error {
	if err := d.by.tables.checker.CheckIndexes(d.ctx, d.put); err != nil {
		return err
	}
	if d.put.Kind.Apply == nil && !d.readsEntity() {
		return nil
	}
	if err := d.checkEntities(); err != nil {
		return err
	}
	return d.by.tables.checker.CheckPut(d.ctx, ownsql.Decision{Partition: d.partition, Key: d.key, Reads: d.reads, Put: d.put})
}

// checkDecline returns the error with which a decision ends that has returned err.
func (d *Decision) checkDecline(err error) error {
	if d.err != nil || !declines(err) {
		return err
	}
	if errors.Is(err, errUnchanged) {
		if again := d.checkOneMoment(); again != nil {
			return again
		}
	}
	if !d.readsEntity() {
		return err
	}
	if refused := d.checkEntities(); refused != nil {
		return refused
	}
	if refused := d.by.tables.checker.CheckDecline(d.ctx, d.reads); refused != nil {
		return refused
	}
	return err
}

// blameKey returns the error of a read, or [Invalid] if the key has caused it.
func (d *decider) blameKey(u *model.Use, err error) error {
	if err == nil || d.tables == nil {
		return err
	}
	key := *u // so that u stays on its caller's stack
	return d.tables.checker.BlameKey(&key, err)
}
