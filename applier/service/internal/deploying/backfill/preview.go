package backfill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Preview compares the indexes of a program with tables that its start has not changed yet. It writes nothing.
type Preview struct {
	Program     *model.Program
	Build       string // see [Keeper.Compare]
	NextVersion int
	Thorough    bool // read all rows, to find duplicates
	Found       *findings.List
	Logger      *slog.Logger
}

// Run records which indexes are filled or removed, and returns a refusal for each index whose function has changed.
// r is the deploy metadata of the snapshot v.
func (p *Preview) Run(ctx context.Context, v model.View, r *registry.Record) error {
	hasEntries, err := sqlcatalog.On(v.Conn(), v.Dialect).Exists(ctx, index.TableName)
	if err != nil {
		return err
	}
	for _, had := range Removed(p.Program, r) {
		p.Found.Will(findings.Drop, findings.Index, had.Name, fmt.Sprintf("the index %s (%s) is removed at the takeover", had.Name, had.Shape))
	}
	var all []error
	for _, declared := range p.Program.Indexes() {
		ix := &lookup{Index: declared, recorded: declared.Recorded()}
		readable, err := ix.findAbsent(ctx, v, r)
		switch {
		case !readable:
		case hasEntries && r.Complete(ix.recorded):
			err = p.compare(ctx, v, ix, r)
		default:
			p.Found.Will(findings.Fill, findings.Index, ix.String(), fmt.Sprintf("the index %s is filled before the release serves", ix))
			err = p.findDuplicates(ctx, v, ix)
		}
		all = append(all, err)
	}
	return errors.Join(all...)
}

// findAbsent notes the columns that the start will add. It reports whether the program can read the table.
func (ix *lookup) findAbsent(ctx context.Context, v model.View, r *registry.Record) (readable bool, _ error) {
	was := r.Tables[ix.Table.Name]
	if was == nil || !was.Made {
		return false, nil
	}
	added, only := columnlist.Added(was.Columns, ix.Table.Rows.String())
	if !only {
		return false, nil
	}
	ix.absent = added // if the database has such a column already, it has no values
	return sqlcatalog.On(v.Conn(), v.Dialect).Exists(ctx, ix.Table.Name)
}

func (p *Preview) compare(ctx context.Context, v model.View, ix *lookup, r *registry.Record) error {
	served := slices.Contains(r.IndexBuilds, p.Build)
	if served && !p.Thorough { // the start reports the damage
		return nil
	}

	key, differs, err := ix.compareSample(ctx, v, r)
	if err != nil || !differs {
		return err
	}
	if served {
		p.Found.Add(findings.Warning, findings.Index, ix.String(), "the index "+ix.String()+changedByHand)
		return nil
	}
	return findings.About(findings.Index, ix.String(), ix.changed(key, registry.Rebuild(p.NextVersion-1)))
}

// previewBytesMax limits the memory in which a preview looks for duplicates.
const previewBytesMax = 128 << 20

// findDuplicates warns of the first rows that share a value of a new unique index.
func (p *Preview) findDuplicates(ctx context.Context, v model.View, ix *lookup) error {
	if !p.Thorough || !ix.Unique {
		return nil
	}
	const entryBytes = 64
	holders := map[uint64]string{}
	bytes := 0
	return p.eachPage(ctx, v, ix, func(entries map[index.Stored]bool) (bool, error) {
		for e := range entries {
			if other, taken := holders[e.Hash]; taken {
				const text = "rows such as %.100q and %.100q share a value of the new unique index %s, so the release will wait: change or delete them with the release that serves"
				p.Found.Add(findings.Warning, findings.Index, ix.String(), fmt.Sprintf(text, min(other, e.Key), max(other, e.Key), ix))
				return false, nil
			}
			holders[e.Hash] = strings.Clone(e.Key)
			bytes += entryBytes + len(e.Key)
		}
		if bytes > previewBytesMax {
			p.Found.Add(findings.Unchecked, findings.Index, ix.String(), fmt.Sprintf("duplicates of the index %s beyond the first %d rows", ix, len(holders)))
		}
		return bytes <= previewBytesMax, nil
	})
}

// eachPage calls visit with the entries that the program gives each page of rows, until visit returns false.
func (p *Preview) eachPage(ctx context.Context, v model.View, ix *lookup, visit func(map[index.Stored]bool) (bool, error)) error {
	page := sqltable.Page{Limit: walkPage}
	progress := progress{p.Logger, time.Now()}
	for rows := 0; ; rows += page.Limit {
		progress.log("looking for duplicates of a new index", "index", ix.String(), "rows", rows)
		entries := map[index.Stored]bool{}
		n, last, err := eachRow(ctx, v, ix, page, ix.addTo(entries))
		if err != nil {
			return err
		}
		if more, err := visit(entries); err != nil || !more || n < page.Limit {
			return err
		}
		page.After = ix.Table.Rows.Cells(nil, last, rowtype.Missing)
	}
}
