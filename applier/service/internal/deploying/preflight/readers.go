package preflight

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// checkReaders says what a new version means for SQL readers.
func checkReaders(ctx context.Context, f *inspection) error {
	prefix := f.ReaderPrefix
	if !f.isNewVersion() || f.pools[1] == nil {
		return nil
	}
	// The columns of own tables and of reports are known only when they exist. The switch checks those.
	views := map[string][]string{}
	for _, word := range slices.Concat(xslices.Map(f.Statements, sqllex.Words)...) {
		views[prefix+word] = nil
	}
	for _, r := range f.Program.Reports {
		views[prefix+r.Name] = nil
	}
	for _, t := range f.Program.Tables {
		views[prefix+t.Name] = xslices.Map(t.Rows.Columns, func(c sqltable.Column) string { return c.Name })
	}
	broken, err := fixednames.Names{DB: f.pools[1], Dialect: f.Dialect, Service: f.Name}.WouldBreak(ctx, views)
	if err != nil {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "the views of SQL readers: "+err.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(broken)) {
		f.found.Refuse(findings.Table, name, fmt.Errorf("version %d changes the fixed name %s: %w", f.own.Number, name, broken[name]))
	}
	if prefix != "" {
		f.found.Will(findings.Alter, findings.Service, f.Name, fmt.Sprintf("the fixed names with the prefix %s show version %d from its takeover on", prefix, f.own.Number))
	}
	return context.Cause(ctx)
}
