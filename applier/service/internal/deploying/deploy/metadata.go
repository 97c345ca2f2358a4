package deploy

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Options describe the program that is deployed.
type Options struct {
	Service    string
	Build      string // names the executable
	Version    int
	Fence      int
	Partitions int         // of its log
	Set        partset.Set // of its database
	Program    *model.Program
	Statements []string // that create the tables of its own SQL
	Reactions  bool     // it has some
	Migrating  bool     // the start only changes the tables
	Dialect    sqldialect.Dialect
	Logger     *slog.Logger

	ReactionNames []string
}

// Metadata is the deploy metadata as one instance sees it. After [Metadata.Start], all methods may
// be called concurrently.
type Metadata struct {
	Options
	// Checked is what the checks before a start have learnt. Start stores its Patterns and KindsChecked.
	Checked registry.Observed
	// Displaces means that the program can lock the serving release out by only applying the log. The checks before
	// a start set it. See [Metadata.Deferred].
	Displaces bool
	// Restarts means that the release has served on these tables, and locks no other out. Those checks set it, too.
	Restarts bool
	// FirstUses has the added columns whose first use is the start itself, as far as a preview has found them.
	FirstUses []registry.Column

	declared *registry.Program
	warnings *warnings.Log
	searches map[question]*search // a preview begins them, and the start continues them

	// Start sets these.
	building bool // the version has not served yet
	loading  atomic.Bool
	added    addedColumns
	deferred atomic.Pointer[deployment]

	mu     sync.Mutex
	text   string           // as it was last read
	parsed *registry.Record // of text; nil: none
}

// New returns the metadata of a service. It reads nothing yet.
func New(o Options) *Metadata {
	return &Metadata{Options: o, declared: declared(&o), warnings: warnings.New(o.Logger), searches: map[question]*search{}}
}

// OwnTables returns the tables that the program's own statements create, in lower case.
func (m *Metadata) OwnTables() map[string]bool { return m.declared.Own }

// read returns "" if the service has no metadata.
func (m *Metadata) read(ctx context.Context, from sqltable.Conn) (string, error) {
	return viewstate.On(from, m.Dialect).Metadata(ctx, m.Service)
}

// load is like read, and parses the metadata.
func (m *Metadata) load(ctx context.Context, from sqltable.Conn) (*registry.Record, error) {
	text, err := m.read(ctx, from)
	if err != nil {
		return nil, err
	}
	return registry.Parse(text)
}

// Admit records that a batch goes into the tables, or returns why it must not.
func (m *Metadata) Admit(ctx context.Context, tx model.View, summary []*registry.Seen) (a model.Admission, _ error) {
	conn := tx.Conn()
	batch, err := viewstate.On(conn, m.Dialect).Batch(ctx, m.Service, summary[0].Partition)
	if err != nil {
		return a, err
	}
	a.Position.Mark = batch.HighWaterMark
	a.Position.Applied = batch.Applied
	a.Position.Epoch = batch.Epoch
	err = m.amend(ctx, conn, batch.Metadata, func(p *registry.Passage) error {
		p.Declare()
		for _, seen := range summary {
			if err := p.Pass(seen); err != nil {
				return err
			}
		}
		a.Rows = m.watchValues(p.Record, summary[0].Partition)
		a.Watcher = nil
		if len(p.Watched) > 0 {
			a.Watcher = newWatcher(m, p.Watched)
		}
		return nil
	})
	return a, err
}

// amend calls change with the metadata that was read. If that changes it, amend locks it, calls
// change again, and stores the result.
func (m *Metadata) amend(ctx context.Context, tx sqltable.Conn, text string, change func(*registry.Passage) error) error {
	p, err := m.passage(text, change)
	if err != nil || !p.Changed {
		return err
	}
	state := viewstate.On(tx, m.Dialect)
	if err := state.LockMetadata(ctx, m.Service); err != nil {
		return err
	}
	if text, err = m.read(ctx, tx); err != nil {
		return err
	}
	if p, err = m.passage(text, change); err != nil || !p.Changed {
		return err
	}
	for _, text := range p.Warnings {
		m.warnings.Once("batch", text, text) // a batch that fails is rolled back, and comes here again
	}
	return state.UpdateMetadata(ctx, m.Service, p.Record.String())
}

// passage calls change. Metadata that has changed belongs to the caller.
func (m *Metadata) passage(text string, change func(*registry.Passage) error) (_ *registry.Passage, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.parseLocked(text); err != nil {
		return nil, applier.WithClass(applier.ClassConfiguration, err)
	}
	p := &registry.Passage{Record: m.parsed, Program: m.declared}
	err = change(p)
	if p.Changed {
		m.parsed = nil
	}
	return p, applier.WithClass(applier.ClassConfiguration, err)
}

// parseLocked makes m.parsed the record of a text.
func (m *Metadata) parseLocked(text string) (err error) {
	if m.parsed == nil || m.text != text {
		m.text = text
		m.parsed, err = registry.Parse(text)
	}
	return err
}
