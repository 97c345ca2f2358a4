package deploy

import (
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
)

// declared returns what a program declares, as the metadata describes it.
func declared(o *Options) *registry.Program {
	p := &registry.Program{
		Version: o.Version, Partitions: o.Partitions, Ignored: o.Program.Ignored,
		Tables: map[string]string{}, Own: ownTables(o.Dialect, o.Statements), Zone: registry.ZoneName(time.Local),
	}
	for _, t := range o.Program.Tables {
		p.Tables[t.Name] = t.Rows.String()
	}
	for _, ix := range o.Program.Indexes() {
		p.Indexes = append(p.Indexes, ix.Recorded())
	}
	for _, k := range o.Program.Kinds {
		p.Kinds = append(p.Kinds, declaredKind(k))
	}
	return p
}

func declaredKind(k *model.Kind) *registry.Declared {
	d := &registry.Declared{
		Header: k.Header, Name: k.Name, GoType: k.Shape.GoType,
		Keeps: k.ChangesTables(), SQL: k.Apply != nil, FromNowOn: k.FromNowOn, Follows: k.Follows, Ignores: k.Ignores,
	}
	for _, f := range k.Shape.Fields {
		d.Fields = append(d.Fields, registry.Field(f))
	}
	for _, s := range k.Subjects {
		subject := declaredSubject(s)
		if k.Follows {
			subject.Placement = registry.Followed
		} else if k.FollowsInto(s) {
			subject.Placement = registry.AlsoFollowed
		}
		d.Changes = append(d.Changes, subject)
	}
	slices.SortFunc(d.Changes, func(a, b registry.Subject) int { return strings.Compare(a.ID(), b.ID()) })
	d.Changes = slices.Compact(d.Changes)
	return d
}

func declaredSubject(s *model.Subject) registry.Subject {
	if s.Table != nil {
		return registry.Subject{Sort: registry.Kept, Name: s.Name(), Lock: string(s.LockName), Placement: string(s.Placement)}
	}
	return registry.Subject{Sort: registry.Entity, Name: s.Name(), Placement: string(s.Placement)}
}
