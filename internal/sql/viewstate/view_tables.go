package viewstate

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Facts about a view's tables and decisions. Their header is 0, and means nothing.
const (
	// Served means that the view has once caught up with a log that had transactions.
	Served Fact = "served"
	// Filled lists the tables that had rows before the view's first transaction. The detail has their names, as JSON.
	Filled Fact = "filled"
	// Refusing means that an instance has refused a decision because of a table. The detail says why. Each start empties it.
	Refusing Fact = "refusing"
)

// The prefixes of the facts that have a hash.
const (
	namedPrefix   = "<"
	writtenPrefix = ">"
	alarmPrefix   = "!"
)

// NamedTable returns the fact that a statement of a handler or of a context has named a table. The detail is its name.
func NamedTable(table string) KindFact { return KindFact{Fact: hashedFact(namedPrefix, table)} }

// WrittenTable returns the fact that a handler has written a table. The detail is its name.
func WrittenTable(table string) KindFact { return KindFact{Fact: hashedFact(writtenPrefix, table)} }

// Alarm returns the fact that an instance has found a mistake of the program. The detail describes it. It stays until
// an operator ends it.
func Alarm(subject string) KindFact { return KindFact{Fact: hashedFact(alarmPrefix, subject)} }

// IsAlarm reports whether a fact is that of an [Alarm].
func (f Fact) IsAlarm() bool { return strings.HasPrefix(string(f), alarmPrefix) }

// Alarms returns the details of the alarms, in alphabetical order.
func (k KindFacts) Alarms() (all []string) {
	for f, detail := range k {
		if f.Fact.IsAlarm() {
			all = append(all, detail)
		}
	}
	slices.Sort(all)
	return all
}

// PutKindFacts stores or replaces facts on which no batch depends, so it raises no epoch. Call it in a transaction.
func (s Store) PutKindFacts(ctx context.Context, v View, facts KindFacts) error {
	if err := s.LockMarks(ctx, v); err != nil {
		return err
	}

	const remove = `DELETE FROM waltz_view_kinds WHERE name = ? AND version = ? AND header = ? AND fact = ?`
	for f := range facts {
		if err := s.exec(ctx, ViewKindsTable, remove, v.Name, v.Version, int64(f.Header), string(f.Fact)); err != nil {
			return err
		}
	}
	if err := s.conn.Exec(ctx, AddKindFacts(s.dialect, v, facts)); err != nil {
		return fmt.Errorf("write %s: %w", ViewKindsTable, err)
	}
	return nil
}
