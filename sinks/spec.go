package sinks

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// spec is a sink file that is compiled for one version and one database. It does not change once it is
// in use: another version gets a copy.
type spec struct {
	path     string
	text     []byte
	file     file.File
	rules    *rules.Sink
	options  Options
	db       database
	start    startPosition
	warnings []Mistake
	plans    *tables.Plans
	keeper   *upkeep.Keeper
	live     *live // shared by all copies

	pinned     bool // the version needs no lookup in the database: see [Sink.Current]
	foreignSQL bool // the SQL views may be for another kind of database than db
	unjudged   bool // results that can be wrong are not refused, as in the database of the file's tests

	// These are for tests.
	frozen  time.Time          // the clock of the materialized views stands at this time, unless it is zero
	reached func(stage string) // see [tables.Layout.Reached]

	renamed []string // the old names in the file of a captured sink
}

// live is what a process knows of its running sink.
type live struct {
	folds    tables.Folds
	seen     atomic.Pointer[fill.States]
	keeper   atomic.Pointer[upkeep.Keeper] // of the version that readers see
	invalid  atomic.Value                  // the result of [invalidIn] for that version
	monitor  captured.Monitor
	capturer atomic.Pointer[capturer.Capturer] // nil until it is made

	wrongResult atomic.Value // a string: the first result of [spec.checkResults]
	filling     atomic.Bool  // see [maintain.Maintainer.Filling]
}

// capturerStatus implements [Sink.CapturerStatus].
func (l *live) capturerStatus() (_ CapturerStatus, found bool) {
	if c := l.capturer.Load(); c != nil {
		return c.Status(), true
	}
	return CapturerStatus{}, false
}

func (l *live) capturerProblem() string {
	status, _ := l.capturerStatus()
	return cmp.Or(status.Problem, status.Stall)
}

// withRules returns a copy for the rules of another version.
func (s *spec) withRules(r *rules.Sink) *spec {
	other := *s
	other.rules = r
	other.plans = new(tables.Plans)
	other.keeper = new(upkeep.Keeper)
	return &other
}

// at returns a copy for one version in the database.
func (s *spec) at(version int) *spec {
	other := new(*s)
	if version != s.rules.Version {
		other = s.withRules(new(*s.rules))
		other.rules.Version = version
	}
	other.pinned = true
	return other
}

// current implements [Sink.Current].
func (s *spec) current(ctx context.Context) (current *spec, err error) {
	if s.pinned {
		return s, nil
	}
	err = s.db.withRegistry(func(r *registry.Registry) error {
		l := s.layout(r.Dialect, 1)
		lineage, err := r.Lineage(ctx, l)
		current = s.at(lineage.Current(l))
		return err
	})
	return current, err
}

// external reports whether the user creates the tables.
func (s *spec) external() bool { return s.file.Target.Tables.Value == "external" }

func (s *spec) layout(d sqldialect.Dialect, partitions int) tables.Layout {
	return tables.Layout{
		Sink: s.rules, Dialect: d, Partitions: partitions, External: s.external(), Untried: s.foreignSQL, Meter: s.options.Meter, Folds: &s.live.folds,
		Plans: s.plans, Keeper: s.keeper, Reached: s.reached, Automatic: s.file.Source.Captured(),
	}
}

// planned returns the layout for the sink's database, or an error if that database can't keep the views.
func (s *spec) planned(partitions int) (tables.Layout, error) {
	d, err := s.db.dialect()
	if err != nil {
		return tables.Layout{}, err
	}
	l := s.layout(d, partitions)
	return l, l.Refusal()
}

// maintainer returns the maintainer of the version that is about to run, whose metrics the sink then reports.
func (s *spec) maintainer(l tables.Layout, log applier.Log, w *waiter) *maintain.Maintainer {
	s.live.keeper.Store(l.Keeper)
	return &maintain.Maintainer{
		Layout: l, Source: log, Log: w.log,
		Waits: w.waits, Transient: s.db.transient, Frozen: s.frozen, Seen: &s.live.seen, Filling: &s.live.filling,
	}
}

// applierOptions returns o with the options that the file decides.
func (s *spec) applierOptions(o applier.Options) applier.Options {
	f := &s.file
	o.Internal.Hosted = true
	o.NoPipeline = true // a batch has few statements, and each error must name its table
	o.Name, o.Version, o.NoKeys = s.rules.Name, s.rules.Version, true
	o.Policy = map[string]applier.Policy{
		"dead_letter": applier.PolicyDeadLetter, "quarantine_key": applier.PolicyQuarantineKey, "skip": applier.PolicySkip,
	}[f.Errors.Data.Value]
	if s.options.Partitions != nil {
		o.Partitions = s.options.Partitions
	}
	o.IKnowThisLosesData = f.Errors.Loss.Value
	if f.Errors.DeadMax.Given {
		o.DeadMax = int(f.Errors.DeadMax.Value)
	}
	if f.HA.Value == "lease" {
		o.Mode = applier.ModeLease
	}
	if f.Batch.Transactions.Given {
		o.BatchTransactionsMax = int(f.Batch.Transactions.Value)
	}
	if f.Batch.Bytes.Value != "" {
		o.BatchBytesMax, _ = parseBytes(f.Batch.Bytes.Value) // Parse has checked the size
	}
	return o
}

// parseBytes reads a size such as 8MiB.
func parseBytes(text string) (int, error) {
	number, shift := text, 0
	for i, unit := range []string{"KiB", "MiB", "GiB"} {
		if n, has := strings.CutSuffix(text, unit); has {
			number, shift = strings.TrimSpace(n), 10*(i+1)
		}
	}
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%q is not a size such as 512KiB or 8MiB", text)
	}
	return n << shift, nil
}

// chooseAddresses decides between the addresses of the options and those of the file.
func (s *spec) chooseAddresses() {
	target := &s.file.Target.DB
	dir := filepath.Dir(s.path)
	if strings.HasPrefix(target.Source, "${") && !strings.Contains(target.Source, target.Value) {
		dir = "." // a variable must name the same file here as in a flag
	}
	// A wrong address stays as it is. The check of the file reports it, or else its first use.
	target.Value, _ = sqlite.Absolute(target.Value, dir)
	o := &s.options
	s.db = database{sink: s.file.Sink.Value, log: o.Logger}
	s.db.address, _ = sqlite.Absolute(cmp.Or(o.DB, target.Value, o.DefaultDB), ".")
	o.Log = cmp.Or(o.Log, s.file.Source.Log.Value, o.DefaultLog)
}
