package binding

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// protectReaders finds the views that read a table with row security, or a column whose values may not fit the target.
func (s *Sink) protectReaders(b *Binding, results []*resolve.Result) {
	if slices.ContainsFunc(s.Mirrors, Compiled.narrow) {
		s.Rules.Guarded = map[string][]string{}
	}
	s.Rules.TableIDs = map[string]int64{}
	for i, m := range b.Mirrors {
		s.Rules.TableIDs[m.Name] = m.Table.ID
		if m.Table.RowSecurity {
			s.Rules.Private = append(s.Rules.Private, m.Name)
		}
		for j, v := range s.Rules.Derived {
			used := results[j].Reads(m.Table.TableName)
			if used != nil && m.Table.RowSecurity {
				s.Rules.Private = xslices.AppendNew(s.Rules.Private, v.Name)
			}
			if s.file.queries[j].invalid != nil { // a guard would hide that it is a stand-in
				continue
			}
			for k, number := range m.Columns {
				if s.Mirrors[i].Columns[k].Narrow && slices.Contains(used, number) {
					s.Rules.Guarded[v.Name] = append(s.Rules.Guarded[v.Name], unstorable.Column(m.Table.ID, number))
				}
			}
		}
	}
}

func (m Compiled) narrow() bool {
	return slices.ContainsFunc(m.Columns, func(c sourcetypes.Column) bool { return c.Narrow })
}
