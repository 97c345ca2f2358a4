package deploy

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/waltz"
)

// watcher finds out whether the SQL of a kind uses a new table. If it does, older releases must not
// apply that kind.
type watcher struct {
	metadata      *Metadata
	tables, named map[waltz.Header][]string
}

func newWatcher(m *Metadata, tables map[waltz.Header][]string) *watcher {
	return &watcher{metadata: m, tables: tables, named: map[waltz.Header][]string{}}
}

func (w *watcher) Watch(tx model.View, h waltz.Header) model.View {
	if len(w.tables[h]) > 0 {
		kind := watched{tx.SQL, w, h}
		tx.SQL = model.Noting(kind, kind.noteIn)
	}
	return tx
}

func (w *watcher) Finish(ctx context.Context, tx model.View) error {
	if len(w.named) == 0 {
		return nil
	}
	return w.metadata.amendNow(ctx, tx, func(p *registry.Passage) error {
		for h, tables := range w.named {
			for _, table := range tables {
				p.Wrote(h, table)
			}
		}
		return nil
	})
}

// watched is the handle for the SQL of one kind.
type watched struct {
	model.SQL
	by     *watcher
	header waltz.Header
}

func (w watched) note(uses func(table string) bool) {
	named := w.by.named
	for _, table := range w.by.tables[w.header] {
		if !slices.Contains(named[w.header], table) && uses(table) {
			named[w.header] = append(named[w.header], table)
		}
	}
}

func (w watched) noteIn(query string) {
	w.note(func(table string) bool { return slices.Contains(sqllex.Words(query), table) })
}

func (w watched) Native() any {
	w.note(func(string) bool { return true })
	return w.SQL.Native()
}
