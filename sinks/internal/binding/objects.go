package binding

import (
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

// Objects returns the names of the types and functions in the SELECTs.
func (files Files) Objects() (names []capture.ObjectName) {
	for _, f := range files {
		for _, result := range f.resolve(nil, f.Mistakes()) {
			for _, o := range result.Objects {
				names = xslices.AppendNew(names, o.Written)
			}
		}
	}
	return names
}

// useObjects notes the application's types and functions in a query. It returns them, and the edits that
// give them their names in PostgreSQL as the target.
func (s *Sink) useObjects(query int, r *resolve.Result) (used []*capture.Object, edits []func(resolve.Editor)) {
	target := sourcetypes.Target{Dialect: sqldialect.PostgreSQL, Sink: s.Rules.Name}
	for _, o := range r.Objects {
		if o.Found == nil || o.Written.Call && s.file.queries[query].view == "" { // a check may call whatever the target has
			continue
		}
		name, create, err := target.Object(o.Found)
		if err != nil {
			s.Warnings.Add(s.file.place(query, o.At), CodeDiffers, "%s", err)
		}
		used = xslices.AppendNew(used, o.Found)
		edits = append(edits, o.Rename(name))
		if f := o.Found.Function; o.Written.Call {
			s.Functions[o.Found.Name] = f.Digest
			s.Rules.Objects.Functions[o.Found.Name.String()] = ivm.Function{Digest: f.Digest, Result: f.Result, Aggregate: f.Aggregate}
		} else if create != nil {
			s.Rules.Objects.Enums = xslices.AppendNew(s.Rules.Objects.Enums, name)
			s.Rules.CreateTypes = append(s.Rules.CreateTypes, create...)
		}
	}
	return used, edits
}
