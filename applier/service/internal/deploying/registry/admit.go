package registry

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/gotype"
	"github.com/waltz-log/waltz/waltz"
)

// Phase is the step of a start that has two steps. It is zero in any other start.
type Phase int

// The phases differ in a table that a kind with FromNowOn gains.
const (
	Deferring  Phase = iota + 1 // programs without the table may continue
	Completing                  // they stop at the kind's next transaction
)

// Start describes the circumstances in which a program starts.
type Start struct {
	Phase   Phase
	Applied bool // the tables have a high-water mark
	// Before are the names of the kinds that a release without a record has declared. Nil means that nobody knows.
	Before map[waltz.Header]string
	// New are the tables that the program's statements are about to create. Those that they leave empty are true.
	New map[string]bool
	// Migrated means that the program has migrations of its own, so any table may be new.
	Migrated bool
	// Passed reports whether the log has a transaction of a kind below the tables' marks. If path is not "", it must have that field.
	Passed func(h waltz.Header, path string) bool
	// Undecodable returns a transaction of a kind below the tables' marks that the program can't
	// decode, or nil. It prefers the service's own, and skips other programs' dead letters.
	Undecodable func(h waltz.Header) *Undecodable
}

// admission is one call of Admit.
type admission struct {
	*Record
	Start
	program  *Program
	adopting bool // the tables are older than the record
	newKinds bool
	checked  []*Declared // the kinds whose transactions were decoded
	refusals []error
	warnings []findings.Finding

	rebuilding bool          // the program has another Version, so it lacks no past
	part       findings.Part // that is being checked
	name       string
}

// Admit declares the parts of a program. If it returns an error, the program must not start, and the record must
// not be stored.
func (r *Record) Admit(p *Program, s Start) (warnings []findings.Finding, _ error) {
	a := &admission{Record: r, Start: s, program: p, adopting: r.Format == 0 && s.Applied}
	if r.Format == 0 {
		r.Format, r.Version, r.Partial = format, p.Version, s.Applied
	}
	if r.Version != p.Version {
		a.about(findings.Service, "")
		a.refuse("these tables are those of Version %d, and the program has Version %d: give it a database of its own, or leave out OwnDatabase", r.Version, p.Version)
		return nil, a.refusals[0]
	}
	for h, name := range s.Before {
		if r.Kinds[h] == nil {
			r.Kinds[h] = &Kind{Name: name, State: inherited}
		}
	}
	complete := slices.DeleteFunc(r.Guarded(), func(ix Index) bool { return !r.Complete(ix) })
	a.newKinds = slices.ContainsFunc(p.Kinds, func(k *Declared) bool { return r.Kinds[k.Header] == nil })
	for _, k := range p.Kinds {
		a.kind(k)
	}
	a.recordChecked()
	a.about(findings.Service, "")
	a.zone()
	for _, h := range slices.Sorted(maps.Keys(r.Kinds)) {
		if was := r.Kinds[h]; p.Kind(h) == nil && !p.Ignored[h] && !a.withdraw(&was.State, h, "") {
			a.missingKind(was)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Tables)) {
		a.table(name)
	}
	a.indexes(complete)
	return a.warnings, errors.Join(a.refusals...)
}

// about names the part that the next refusals and warnings are about.
func (a *admission) about(part findings.Part, name string) {
	a.part = part
	a.name = name
}

// newVersion is the remedy of a refusal that a rebuild ends. Its value is the Version to set.
type newVersion int

func (v newVersion) String() string { return Rebuild(int(v) - 1) }

func (a *admission) rebuild() newVersion { return newVersion(a.program.Next()) }

// refuse adds a refusal. If one of args is a [newVersion], that is its edit.
func (a *admission) refuse(format string, args ...any) {
	var edit findings.Edit
	for _, arg := range args {
		if version, is := arg.(newVersion); is {
			edit.Version = int(version)
		}
	}
	if edit.Version == 0 || !a.rebuilding {
		a.refusals = append(a.refusals, findings.About(a.part, a.name, findings.WithEdit(fmt.Errorf(format, args...), edit)))
	}
}

// object refuses what is wrong for certain, and otherwise warns.
func (a *admission) object(certain bool, format string, args ...any) {
	if certain {
		a.refuse(format, args...)
	} else {
		a.warnings = append(a.warnings, findings.Finding{Level: findings.Warning, Part: a.part, Name: a.name, Text: fmt.Sprintf(format, args...)})
	}
}

// used reports whether a part was used. If the record does not know that, it asks the log.
func (a *admission) used(state *State, h waltz.Header, path string) bool {
	if *state == inherited {
		*state = declared
		if a.Passed(h, path) {
			*state = used
		}
	}
	return *state == used
}

// withdraw withdraws a part that the program lacks. It returns false if that was used.
func (a *admission) withdraw(state *State, h waltz.Header, path string) bool {
	if a.used(state, h, path) {
		return false
	}
	if *state == declared {
		*state = withdrawn
	}
	return true
}

func (a *admission) kind(k *Declared) {
	a.about(findings.Kind, k.Name)
	was := a.Kinds[k.Header]
	switch {
	case was == nil && a.adopting && a.Before == nil:
		was = &Kind{State: inherited}
	case was == nil && a.Partial && a.Passed(k.Header, ""):
		was = &Kind{State: skipped}
	case was == nil:
		was = &Kind{State: declared}
	}
	a.Kinds[k.Header], was.Name = was, k.Name
	gaps := a.planGaps(k, was)
	if was.State == skipped {
		if !a.program.skipsPast(k) {
			a.object(len(k.Changes) > 0, "the kind %q is new to these tables, but such transactions have passed, and the tables lack them: %s; %s", k.Name, a.rebuild(), a.program.Alternative())
		}
		was.State, was.Fields = declared, nil
	}
	if was.State == withdrawn {
		was.State = declared
	}
	first := declared
	if was.State == inherited && was.Fields == nil && was.Changes == nil {
		first = inherited
	}
	doubt := a.doubt(k, was)
	refused := len(a.refusals)
	a.fields(k, was, first)
	if len(a.refusals) == refused {
		a.about(findings.Kind, k.Name)
		a.decodable(k, doubt)
	}
	a.changes(k, was, first)
	for table, gap := range gaps {
		was.keptPart(table).Gap = gap
	}
}

// fields compares the fields of a kind with the record. first is the state of new ones.
func (a *admission) fields(k *Declared, was *Kind, first State) {
	full := len(was.Fields) >= fieldsMax
	for _, f := range k.Fields {
		a.about(findings.Field, k.Name+"."+f.Path)

		// A full record takes no more skipped fields, so only the log knows of them.
		if full && was.field(f.Path) == nil && a.Passed(k.Header, f.Path) {
			put(&was.Fields, f.Path, &Part{State: skipped})
		}

		part := was.field(f.Path)
		switch {
		case part == nil:
			part = &Part{State: first}
			put(&was.Fields, f.Path, part)
		case part.State == withdrawn, part.State == skipped && a.program.skipsPast(k):
			part.State = declared
		case part.State == skipped:
			a.object(k.Keeps, "the field %s of the kind %q is new to these tables, but transactions with it have passed: %s; %s", f.Path, k.Name, a.rebuild(), a.program.Alternative())
		case gotype.JSONDiffers(part.Type, f.Type) && a.used(&part.State, k.Header, f.Path):
			a.refuse("the field %s of the kind %q is a %s, but the log has transactions in which it is a %s: keep its type, and add another field", f.Path, k.Name, f.Type, part.Type)
		}
		part.Type = f.Type
	}
	missing := ""
	for _, path := range slices.Sorted(maps.Keys(was.Fields)) {
		if strings.HasPrefix(path, missing+".") {
			continue
		}
		a.about(findings.Field, k.Name+"."+path)
		if !k.hasField(path) && !k.Ignores(path) && !a.withdraw(&was.Fields[path].State, k.Header, path) {
			a.refuse("the field %s of the kind %q is missing, and the log has transactions with it: if it was renamed, keep its old name in a json tag; to leave it out on purpose, declare the kind with Ignoring(%[1]q)", path, k.Name)
			missing = path
		}
	}
}

// changes compares what a kind changes with the record.
func (a *admission) changes(k *Declared, was *Kind, first State) {
	past := func() bool { return a.used(&was.State, k.Header, "") }
	var gained []Subject
	for _, s := range k.Changes {
		a.about(findings.Table, s.Name)
		part := was.Changes[s.ID()]
		switch {
		case part == nil && first == inherited && s.Sort == Entity:
			part = &Part{State: declared}
		case part == nil, part.State == skipped:
			part, gained = &Part{State: declared, Guards: s.Sort == Kept || a.Migrated}, append(gained, s)
			if a.Phase == Deferring && k.FromNowOn && s.Sort == Kept {
				part.State = withdrawn
			}
		case strings.HasPrefix(part.Type, Followed) != strings.HasPrefix(s.Placement, Followed) && past():
			a.refuse("the %s has transactions of the kind %q, and would change between Apply and Follow: %s", s.ID(), k.Name, a.rebuild())
		case part.Type != s.Placement && a.program.Partitions > 1 && past():
			a.refuse("the %s was placed %s, and would now be placed %s. It has transactions, and those can't move to other partitions: keep its placement", s.ID(), part.Type, s.Placement)
		case part.Lock != s.Lock && !k.Ignores(part.Lock) && past():
			a.refuse("the locks of the %s have the name %q, and other instances use them: keep it with LockName(%[2]q)", s.ID(), part.Lock)
		}
		if a.Phase == Completing && part.State == withdrawn {
			part.State = declared
		}
		part.Type, part.Lock = s.Placement, s.Lock
		put(&was.Changes, s.ID(), part)
	}
	refused := len(a.refusals)
	for _, id := range slices.Sorted(maps.Keys(was.Changes)) {
		// Only the fence tells whether a program may lack an index, so the start checks that itself.
		if sort, _ := split(id); sort != lookup && !a.program.has(k, id) {
			a.lost(k, was, id, len(gained) > 0 && past())
		}
	}
	if len(gained) > 0 && len(a.refusals) == refused && !a.program.skipsPast(k) && past() {
		a.gained(k, gained)
	}
	for name := range a.New {
		if k.SQL && first != inherited && past() {
			state := withdrawn // the table is probably for the new kinds
			if len(gained) > 0 || !a.newKinds {
				state = declared
			}
			put(&was.Changes, Subject{Sort: ownTable, Name: name}.ID(), &Part{State: state, Guards: true})
		}
	}
}

// gained checks what a kind with a past has not changed before.
func (a *admission) gained(k *Declared, gained []Subject) {
	for _, s := range gained {
		a.about(findings.Table, s.Name)
		if s.Sort == Kept {
			a.refuse("the kind %q now changes the %s, which lacks the transactions that have passed: %s; %s", k.Name, s.ID(), a.rebuild(), a.program.Alternative())
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(a.New)) {
			if a.New[name] {
				a.refuse("the kind %q now changes the %s, and the new table %s would lack the transactions that have passed: fill it with a further statement in Tables; or %s; %s", k.Name, s.ID(), name, a.rebuild(), a.program.Alternative())
			}
		}
		if a.Migrated && !k.FromNowOn {
			a.object(false, "the kind %q now changes the %s: if that reads a new table, fill it with what the earlier transactions would have written; then declare the kind with FromNowOn", k.Name, s.ID())
			a.warnings[len(a.warnings)-1].Level = findings.Refusal
		}
	}
}

// lost handles something that a kind has changed, and that the program lacks.
func (a *admission) lost(k *Declared, was *Kind, id string, renamed bool) {
	part := was.Changes[id]
	sort, name := split(id)
	a.about(findings.Table, name)
	keepsLocks := slices.ContainsFunc(k.Changes, func(s Subject) bool { return cmp.Or(s.Lock, s.Name) == cmp.Or(part.Lock, name) })
	switch {
	case k.Ignores(name), part.State == skipped:
	case sort == Kept && part.State != used: // of a release that was abandoned
		part.State = withdrawn
	case a.rebuilding && (!renamed || sort == ownTable):
	case renamed && keepsLocks:
		a.refuse("the kind %q has changed the %s, and now changes something else with the same locks: %s", k.Name, id, a.rebuild())
	case renamed && sort == Kept:
		a.refuse("the kind %q has changed the %s, and now changes something else: a name chooses the locks and the partition, so keep the old one, or give the table LockName(%q) in a new Version; if it is not renamed, declare the kind with Ignoring(%q)", k.Name, id, part.Lock, name)
	case renamed:
		a.refuse("the kind %q has changed the %s, and now changes something else: a name chooses the locks and the partition, so keep the old one; if it is not renamed, declare the kind with Ignoring(%q)", k.Name, id, name)
	case !part.Guards:
		delete(was.Changes, id)
	case part.State == used:
		a.refuse("the kind %q has changed the %s, which this program would leave incomplete: keep it in the declaration of the kind, start the version that has it, or declare the kind with Ignoring(%q)", k.Name, id, name)
	default:
		part.State = withdrawn
	}
}

// table checks the columns of a table that Waltz keeps. One without transactions is made again.
func (a *admission) table(name string) {
	a.about(findings.Table, name)
	was, columns := a.Tables[name], a.program.Tables[name]
	switch {
	case was != nil && (was.Columns == columns || a.extends(name, was)):
	case was != nil && was.Written:
		a.refuse("the table %s has transactions, and its columns have changed: %s. Only a nullable column can be added in place. It had %s; now it has %s", name, a.rebuild(), was.Columns, columns)
	default:
		a.Tables[name] = &Table{Columns: columns}
	}
}

// TakeBack undoes what a program has declared that could not start after all. was is the record before it.
func (r *Record) TakeBack(was string) error {
	old, err := Parse(was)
	if err != nil {
		return err
	}
	for h, k := range r.Kinds {
		before := old.Kinds[h]
		if before == nil && k.State == declared {
			delete(r.Kinds, h)
		} else if before != nil {
			maps.DeleteFunc(k.Fields, func(path string, p *Part) bool { return before.Fields[path] == nil && p.State == declared })
			maps.DeleteFunc(k.Changes, func(id string, p *Part) bool { return before.Changes[id] == nil && p.State != used })
		}
	}
	return nil
}

// Applies reports whether the tables have all kinds of a program.
func (r *Record) Applies(p *Program) bool {
	return !slices.ContainsFunc(p.Kinds, func(k *Declared) bool { return r.Kinds[k.Header] == nil || r.Kinds[k.Header].State == skipped })
}
