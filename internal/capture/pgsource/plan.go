package pgsource

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// step is a change of the publication, which takes one transaction.
type step struct {
	Finding
	locks    []uint32 // the OIDs of the tables that it locks
	allowed  bool     // for the role
	optional bool     // the capture and the application work without it
}

// plan returns the steps that the role can take to make the publication fit, and reports the others.
// With repaired, it assumes that an administrator has first run the SQL of the tables' refusals.
func (s *State) plan(r *Report, repaired bool) []step {
	var wanted []tree
	for _, t := range s.Tables {
		if refusal, is := s.refusals[t.Identity.OID]; !is || repaired && len(refusal.SQL) > 0 {
			wanted = append(wanted, s.trees[t.Identity.OID])
		}
	}
	var steps []step
	if s.publication.OID == 0 || s.publication.AllTables {
		steps = append(steps, s.creation(wanted))
	} else {
		// Removals come first: other options could make the updates of those tables fail.
		steps = slices.Concat(s.removals(wanted), s.options(wanted), s.additions(wanted))
	}
	var own []step
	for _, step := range steps {
		switch {
		case step.allowed && !s.session.ReadOnly:
			own = append(own, step)
		case step.optional:
			r.Warnings = append(r.Warnings, step.Finding)
		default:
			r.Problems = append(r.Problems, step.Finding)
		}
	}
	return own
}

func (s *State) creation(wanted []tree) step {
	p := s.publication
	create := step{allowed: s.session.MayCreate}
	create.Text = fmt.Sprintf("publication %s does not exist, and only the owner of the tables can create it, with the right CREATE on the database", p.name)
	if p.AllTables {
		create.allowed = false
		create.Text = fmt.Sprintf("publication %s is FOR ALL TABLES, which makes updates fail in every table without a key", p.name)
		create.SQL = []string{"DROP PUBLICATION " + p.name}
	}
	sql := "CREATE PUBLICATION " + p.name
	if len(wanted) > 0 {
		sql += " FOR TABLE " + list(wanted, only)
	}
	if s.session.Version >= versionGenerated {
		sql += " WITH (publish_generated_columns = stored)"
	}
	create.SQL = append(create.SQL, sql)
	for _, t := range wanted {
		create.locks = append(create.locks, t.root().OID)
		create.allowed = create.allowed && t.root().Owned
	}
	return create
}

// removals returns the steps for members that are not wanted. One that is only refused stays, unless it does harm.
func (s *State) removals(wanted []tree) []step {
	p := s.publication
	var steps []step
	for _, m := range p.Members {
		if holds(wanted, m.Table) {
			continue
		}
		t := s.trees[m.Table]
		name := showTable(t.root().name())
		drop := step{allowed: p.Owned && t.root().Visible, locks: []uint32{m.Table}}
		drop.SQL = []string{s.alter("DROP TABLE " + only(t))}
		_, refused := s.refusals[m.Table]
		switch {
		case t.blocked(s.session.Version, p.Stored):
			drop.Urgent = p.Updates
			drop.Text = fmt.Sprintf("%s has no usable replica identity, so its updates and deletes fail while publication %s sends them", name, p.name)
			drop.Table = s.nameOf(m.Table)
		case m.Partial:
			drop.Text = s.partial(t)
		case refused:
			continue
		default:
			drop.optional = true
			drop.Text = fmt.Sprintf("publication %s has %s, which no view uses", p.name, name)
		}
		steps = append(steps, drop)
	}
	slices.SortStableFunc(steps, func(a, b step) int { return a.rank() - b.rank() })
	for _, schema := range p.Schemas {
		steps = append(steps, step{optional: true, Finding: Finding{
			Text: fmt.Sprintf("publication %s has all of schema %s, which makes updates fail in every table there without a key", p.name, show(schema)),
			SQL:  []string{s.alter("DROP TABLES IN SCHEMA " + quote(schema))},
		}})
	}
	return steps
}

// rank puts urgent steps first, so that they don't wait for the locks of others.
func (s step) rank() int {
	if s.Urgent {
		return 0
	}
	return 1
}

func (s *State) options(wanted []tree) []step {
	p := s.publication
	version := s.session.Version
	needsStored := slices.ContainsFunc(wanted, func(t tree) bool { return t.blocked(version, p.Stored) && !t.blocked(version, true) })
	if p.Complete && !needsStored {
		return nil
	}
	set := step{allowed: p.Owned && len(p.Schemas) == 0}
	set.Text = fmt.Sprintf("the options of publication %s hide some changes", p.name)
	options := "publish = 'insert, update, delete, truncate', publish_via_partition_root = false"
	if version >= versionGenerated {
		options += ", publish_generated_columns = stored"
	}
	if p.Complete {
		set.Text = fmt.Sprintf("publication %s lacks generated columns, which makes updates fail in tables with REPLICA IDENTITY FULL", p.name)
		set.Urgent = slices.ContainsFunc(wanted, func(t tree) bool { return p.membership(t) != 0 && t.blocked(version, false) })
	}
	set.SQL = []string{s.alter("SET (" + options + ")")}
	return []step{set}
}

func (s *State) additions(wanted []tree) []step {
	p := s.publication
	var steps []step
	for _, t := range wanted {
		root := t.root()
		add := step{allowed: p.Owned && root.Owned, locks: []uint32{root.OID}}
		add.Table = s.nameOf(root.OID)
		switch m := p.member(root.OID); {
		case m.Partial:
			add.Text = s.partial(t)
			add.SQL = []string{s.alter("DROP TABLE " + only(t))}
		case m.OID == 0:
			add.Text = fmt.Sprintf("publication %s lacks %s, and only the owner of both can add it", p.name, showTable(root.name()))
		default:
			continue
		}
		add.SQL = append(add.SQL, s.alter("ADD TABLE "+only(t)))
		steps = append(steps, add)
	}
	return steps
}

func (s *State) partial(t tree) string {
	return fmt.Sprintf("publication %s has a column list or a row filter for %s, which hides changes and can make the application's updates and migrations fail",
		s.publication.name, showTable(t.root().name()))
}

func (s *State) alter(action string) string {
	return "ALTER PUBLICATION " + s.publication.name + " " + action
}

// nameOf returns the first name that means a table, or nil.
func (s *State) nameOf(oid uint32) *capture.TableName {
	for _, name := range s.names {
		if t := s.Find(name); t != nil && t.Identity.OID == oid {
			return &name
		}
	}
	return nil
}

// only names a table without those that inherit from it. Its partitions are published all the same.
func only(t tree) string { return "ONLY " + Quote(t.root().name()) }

func holds(trees []tree, oid uint32) bool {
	return slices.ContainsFunc(trees, func(t tree) bool { return t.root().OID == oid })
}
