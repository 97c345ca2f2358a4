package registry

import (
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/waltz"
)

// Gap says which transactions of a kind with FromNowOn a table may lack, wholly or in part. A start opens it when it
// does without the past, and closes it once no older program can apply the kind. The zero value is a table that lacks
// nothing. Releases before 0.8.0 drop it, so a table without one may lack any transaction.
type Gap struct {
	Open    bool       `json:"open,omitempty"`
	Through []waltz.ID `json:"through,omitempty"` // the high-water marks when it was closed, by partition
	Columns []string   `json:"columns,omitempty"` // the added columns that it covers
}

// MayLack reports whether FromNowOn may have kept a transaction of a kind, or a part of it, out of a table.
func (r *Record) MayLack(table string, c *waltz.Committed) bool {
	g := r.Kinds[c.Header].keptPart(table).Gap
	if g == nil || g.Open {
		return true
	}
	return int(c.Partition) < len(g.Through) && c.ID <= g.Through[c.Partition]
}

// keptPart returns an empty part unless the kind changes the table. k may be nil.
func (k *Kind) keptPart(table string) *Part {
	if id := (Subject{Sort: Kept, Name: table}).ID(); k != nil && k.Changes[id] != nil {
		return k.Changes[id]
	}
	return &Part{}
}

// lacksPast reports whether a table lacks earlier transactions of a kind, or one of their fields. Call it before
// the kind is admitted.
func (k *Kind) lacksPast(d *Declared, table string) bool {
	skippedField := slices.ContainsFunc(d.Fields, func(f Field) bool { return k.field(f.Path) != nil && k.field(f.Path).State == skipped })
	part := k.keptPart(table)
	hasPast := k.State == used || k.State == inherited
	gained := hasPast && part.State != used && part.Gap == nil
	return k.State == skipped || part.State == skipped || skippedField || gained
}

// planGaps returns the gaps that the tables of a kind must get. Call it before the kind is admitted.
func (a *admission) planGaps(k *Declared, was *Kind) map[string]*Gap {
	hasNoPast := was.State == declared || was.State == withdrawn
	wasComplete := a.Releases.LastDeclares(release.Part{Sort: release.Past, Kind: k.Header})

	gaps := map[string]*Gap{}
	for _, s := range k.Changes {
		switch {
		case s.Sort != Kept || !k.FromNowOn:
		case was.lacksPast(k, s.Name):
			gaps[s.Name] = &Gap{Open: true}
		case was.keptPart(s.Name).Gap == nil:
			gaps[s.Name] = &Gap{Open: !hasNoPast && !wasComplete}
		}
	}
	return gaps
}

// CloseGaps ends the gaps of a program's tables at the high-water marks, which must be locked. excused has the added
// columns that old transactions would have set.
func (r *Record) CloseGaps(p *Program, excused []Column, marks []waltz.ID) {
	for _, k := range p.Kinds {
		for _, s := range k.Changes {
			part := r.Kinds[k.Header].keptPart(s.Name)
			g := part.Gap
			if g == nil {
				continue
			}

			for _, c := range excused {
				if c.Table == s.Name && !slices.Contains(g.Columns, c.Name) {
					g.Columns = append(g.Columns, c.Name)
					g.Open = true
				}
			}
			if stopsOlderPrograms := part.State == declared || part.State == used; g.Open && stopsOlderPrograms {
				g.Open = false
				g.Through = marks
			}
		}
	}
}
