package peers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/release"
)

// Describe returns what a release publishes, without samples.
func Describe(service string, p *model.Program, r *release.Release, partitions int, keys *contract.Keys) *contract.Build {
	b := &contract.Build{
		Service: service, ID: r.Build, Terms: r.Terms, BlocksUnknown: true, ListsCommits: p.ListsCommits,
		Kinds: xslices.Map(p.Kinds, describeKind), Ignored: slices.Sorted(maps.Keys(p.Ignored)),
	}
	slices.SortFunc(b.Kinds, func(a, b *contract.Kind) int { return cmp.Compare(a.Name, b.Name) })
	for _, lock := range slices.Sorted(maps.Keys(p.Subjects)) {
		b.Tables = append(b.Tables, describeTable(p.Subjects[lock][0], partitions))
	}

	text, _ := json.Marshal(b)      // its types can't fail
	if b.Keys = keys; keys != nil { // a plan may not know the root key
		text = fmt.Append(text, keys.Realm, keys.Erasing)
	}
	b.ID = fmt.Sprintf("%012x", xxh3.Hash(text)>>16)

	b.Detailed = true
	return b
}

func describeKind(k *model.Kind) *contract.Kind {
	d := &contract.Kind{
		Name: k.Name, Header: k.Header, Ignoring: k.Ignoring, OwnFields: k.OwnFields,
		ReadOnly: k.ReadOnly(), Unlocked: k.Unlocked, OwnSQL: k.Apply != nil, Opaque: !k.JSON,
		Optional: k.OptionalFields, Nullable: k.Shape.Nullable, OwnColumnsOnly: k.OwnColumnsOnly,
	}
	if k.JSON {
		d.Fields = xslices.Map(k.Shape.Fields, func(f shape.Field) contract.Field { return contract.Field(f) })
	}
	for _, f := range d.Fields {
		if k.Shape.Omitted[f.Path] {
			d.Omitted = append(d.Omitted, f.Path)
		}
	}
	for _, rule := range k.Rules {
		d.Before = max(d.Before, rule.Before)
	}

	for _, s := range k.Subjects {
		if k.FollowsInto(s) {
			d.Followed = xslices.AppendNew(d.Followed, s.Name())
		} else {
			d.Changes = xslices.AppendNew(d.Changes, string(s.LockName))
		}
	}
	return d
}

func describeTable(s *model.Subject, partitions int) *contract.Table {
	d := &contract.Table{Name: s.Name(), Lock: string(s.LockName)}
	if s.Table == nil {
		return d
	}

	d.Key = "text"
	if zero := reflect.Zero(s.Table.KeyType); zero.CanInt() || zero.CanUint() {
		d.Key = "integer"
	}
	if partitions > 1 {
		d.Key += ", " + string(s.Placement)
	}

	d.Columns = s.Table.Rows.String()
	d.OwnColumns = s.Table.Own
	for _, ix := range s.Table.Lookups {
		d.Indexes = append(d.Indexes, contract.Index{Name: ix.String(), Feature: ix.Feature(), Unique: ix.Unique})
	}
	return d
}
