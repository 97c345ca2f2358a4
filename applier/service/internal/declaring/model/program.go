package model

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// Program is everything that a service declares about transactions. Nothing changes it after
// [NewProgram].
type Program struct {
	Kinds           []*Kind
	ByType          map[reflect.Type]*Kind
	ByHeader        map[waltz.Header]*Kind
	Ignored         map[waltz.Header]bool
	IgnoredPrefixes txn.Prefixes
	Misspelled      []string                      // warnings about declarations that have no effect
	Subjects        map[waltz.LockName][]*Subject // an entity may be declared several times
	Tables          []*Table
	Followed        map[*Table]bool // those of Tables that followed kinds change; Subjects lacks them
	Reports         []*Report
	Spread          bool     // something is placed outside of partition 0
	Warnings        []string // about the types

	ListsCommits bool // see [Kind.Unlisted]

	// TimerIndexes are the indexes of the database that the service's timers need, beyond those that
	// a table declares. They are added when the reactions are bound.
	TimerIndexes map[*Table][][]string
}

// NewProgram checks the declarations of a service, and indexes them.
func NewProgram(all []Declaration) (*Program, error) {
	p := &Program{
		ByType:   map[reflect.Type]*Kind{},
		ByHeader: map[waltz.Header]*Kind{},
		Ignored:  map[waltz.Header]bool{},
		Subjects: map[waltz.LockName][]*Subject{},
		Followed: map[*Table]bool{},
	}
	var mistakes []error
	var earlier []Declaration
	var commits []string
	for _, d := range appliedFirst(all) {
		if d.Earlier {
			earlier = append(earlier, d)
		} else if d.Commits != nil {
			p.ListsCommits = true
			commits = append(commits, d.Commits...)
		} else if err := p.add(d); err != nil {
			mistakes = append(mistakes, findings.About(findings.Kind, d.Name, err))
		}
	}
	if len(mistakes) > 0 {
		return nil, errors.Join(mistakes...)
	}
	if len(p.Kinds) == 0 {
		return nil, errors.New("there is no kind of transaction: make them with Apply or On")
	}
	if err := cmp.Or(p.addRules(earlier), p.limitCommits(commits)); err != nil {
		return nil, err
	}
	for _, k := range p.Kinds {
		// Several kinds may change a table that has a mistake.
		if err := p.check(k); err != nil && !errors.Is(errors.Join(mistakes...), err) {
			mistakes = append(mistakes, findings.About(findings.Kind, k.Name, err))
		}
	}
	if len(mistakes) > 0 {
		return nil, errors.Join(mistakes...)
	}
	if err := p.checkReports(); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Program) add(d Declaration) error {
	switch {
	case d.Report != nil:
		p.Reports = append(p.Reports, d.Report)
		return nil
	case d.Ignored:
		p.Ignored[d.Header] = true
		p.IgnoredPrefixes.Add(d.IgnoredAs)
		if advice := txn.MisspelledPrefix(d.IgnoredAs); advice != "" {
			p.Misspelled = append(p.Misspelled, "Ignore: "+advice)
		}
		return nil
	case d.Decode == nil:
		return errors.New("an Event is empty: make them with Apply or On")
	case d.Apply != nil && d.Changes == nil:
		return fmt.Errorf("%q does not say which entities it changes: add Changes to On, or ChangesNothing", d.Name)
	}
	d = d.withoutLocalZone()
	if other := p.ByType[d.Type]; other != nil {
		if other.Header == d.Header && (other.Follows || d.Follows) {
			return other.addFollow(d)
		}
		complete := other.Write != nil && other.Apply != nil
		if other.Header != d.Header || (other.Write == nil) == (d.Write == nil) || complete {
			return fmt.Errorf("%q and %q have the same Go type %s: give each a type of its own", other.Name, d.Name, d.Type)
		}
		other.merge(d)
		return nil
	}
	if other := p.ByHeader[d.Header]; other != nil {
		if other.Name == d.Name && other.Follows != d.Follows {
			return fmt.Errorf("the kind %q has the Go types %s and %s: give its Apply and its Follow the same type", d.Name, other.Type, d.Type)
		}
		return fmt.Errorf("%q and %q have the same header %d: choose another name for one of them", other.Name, d.Name, d.Header)
	}
	k := newKind(d)
	p.Kinds = append(p.Kinds, k)
	p.ByType[d.Type] = k
	p.ByHeader[d.Header] = k
	return nil
}

func (p *Program) check(k *Kind) error {
	if p.Ignored[k.Header] {
		return fmt.Errorf("%q is both declared and ignored", k.Name)
	}
	warnings, err := k.checkType()
	err = cmp.Or(err, k.checkFieldNames("OwnFields", k.OwnFields), k.checkFieldNames("OptionalFields", k.OptionalFields), k.checkHasOwnColumns())
	if err != nil {
		return err
	}
	p.Warnings = append(p.Warnings, warnings...)
	p.Spread = p.Spread || len(k.Subjects) == 0
	for _, s := range k.Subjects {
		if k.FollowsInto(s) {
			err = p.addFollowed(s.Table)
		} else {
			err = p.addSubject(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Program) addSubject(s *Subject) error {
	twins := p.Subjects[s.LockName]
	if slices.Contains(twins, s) {
		return nil
	}
	if p.Followed[s.Table] {
		return followedAndDecided(s.Table)
	}
	if len(twins) > 0 && (s.Table != nil || twins[0].Table != nil) {
		return declaredTwice(s.Name())
	}
	if len(twins) > 0 && twins[0].Placement != s.Placement {
		return fmt.Errorf("the entity %q is placed %s, and also %s: declare it once", s.LockName, twins[0].Placement, s.Placement)
	}
	if s.Table != nil {
		if err := p.addTable(s.Table); err != nil {
			return err
		}
	}
	p.Subjects[s.LockName] = append(twins, s)
	p.Spread = p.Spread || s.Placement != Together
	return nil
}

func (p *Program) addTable(t *Table) error {
	if slices.ContainsFunc(p.Tables, func(other *Table) bool { return other.Name == t.Name }) {
		return declaredTwice(t.Name)
	}
	if err := t.Resolve(); err != nil {
		return err
	}
	p.Tables = append(p.Tables, t)
	return nil
}

func declaredTwice(name string) error {
	return fmt.Errorf("%q is declared twice: declare each table once, and give tables and entities different names", name)
}

// Unseen reports whether kinds change an entity, and name only other declarations of it. The memory
// then does not learn of its changes.
func (p *Program) Unseen(s *Subject) bool {
	twins := p.Subjects[s.LockName]
	return len(twins) > 0 && !slices.Contains(twins, s)
}

// UndeclaredWriter returns a kind that changes a table which an entity reads, and does not say which
// entities that changes. It returns nil if there is none.
func (p *Program) UndeclaredWriter(entity *Subject) (*Kind, *Table) {
	if len(p.Tables) == 0 {
		return nil, nil
	}
	for _, k := range p.Kinds {
		if t := k.UndeclaredTable(entity); t != nil {
			return k, t
		}
	}
	return nil, nil
}

// CheckTable returns an error unless decisions may read a table.
func (p *Program) CheckTable(t *Table) error {
	if p.Followed[t] {
		return FollowedError(t)
	}
	return p.CheckDeclared(t)
}

// CheckDeclared returns an error unless a kind changes a table.
func (p *Program) CheckDeclared(t *Table) error {
	if !slices.Contains(p.Tables, t) {
		return fmt.Errorf("the service does not have the table %s: name it in the Apply of the kinds that change it", t.Name)
	}
	return nil
}

// SQLIndexes returns the columns of each index that a table needs in the database.
func (p *Program) SQLIndexes(t *Table) [][]string {
	return slices.Concat(t.Rows.Indexes, p.TimerIndexes[t])
}

// Names returns the names of the kinds.
func (p *Program) Names() map[waltz.Header]string {
	all := map[waltz.Header]string{}
	for _, k := range p.Kinds {
		all[k.Header] = k.Name
	}
	return all
}

// KindOf returns the kind of a value that a decision puts.
func (p *Program) KindOf(v any) (*Kind, error) {
	t := reflect.TypeOf(v)
	if k := p.ByType[t]; k != nil && k.Follows {
		return nil, fmt.Errorf("put a %s: the service only follows the kind %q: put a kind of your own, declared with Apply", t, k.Name)
	} else if k != nil && k.Foreign() {
		return nil, fmt.Errorf("put a %s: the kind %q has a Follow, which is for the kinds of other services: for sums over the service's own kinds, declare a report", t, k.Name)
	} else if k != nil && k.Unlisted {
		return nil, fmt.Errorf("put a %s: the service does not list the kind %q among those that it commits: add it to Commits", t, k.Name)
	} else if k != nil {
		return k, nil
	}
	if t != nil && t.Kind() == reflect.Pointer && p.ByType[t.Elem()] != nil {
		return nil, fmt.Errorf("put a %s: put the value itself, and not a pointer to it", t)
	}
	return nil, fmt.Errorf("put a %T: the service has no such kind of transaction: declare it with Apply or On", v)
}

// TableNames returns the names of the tables that Waltz keeps.
func (p *Program) TableNames() []string {
	return xslices.Map(p.Tables, func(t *Table) string { return t.Name })
}

// HasOwnSQL reports whether a kind is applied with SQL of the application.
func (p *Program) HasOwnSQL() bool {
	return slices.ContainsFunc(p.Kinds, func(k *Kind) bool { return k.Apply != nil })
}
