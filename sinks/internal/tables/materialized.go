package tables

import (
	"fmt"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Plans has the plans for the materialized views of one sink file. Each is compiled when it is first needed.
type Plans struct {
	mu  sync.Mutex
	all map[planKey]func() (*ivm.Plan, []ivm.Problem)
}

type planKey struct {
	dialect sqldialect.Dialect
	spread  bool // the log has several partitions
	foreign bool
}

// Plan returns how the materialized views of the file are kept, or nil if it has none.
func (l Layout) Plan() (*ivm.Plan, []ivm.Problem) {
	if l.Plans == nil || !l.Sink.Materializes() {
		return nil, nil
	}
	key := planKey{l.Dialect, l.Partitions > 1, l.Untried}
	l.Plans.mu.Lock()
	if l.Plans.all == nil {
		l.Plans.all = map[planKey]func() (*ivm.Plan, []ivm.Problem){}
	}
	if l.Plans.all[key] == nil {
		l.Plans.all[key] = sync.OnceValues(l.compile)
	}
	compile := l.Plans.all[key]
	l.Plans.mu.Unlock()
	return compile()
}

func (l Layout) compile() (*ivm.Plan, []ivm.Problem) {
	plan, problems := ivm.Compile(l.Catalog())
	if l.Sink.MarkBroken {
		plan.Isolate()
	}
	if plan.Clock() != "" {
		plan.TickSeconds = int(l.Sink.Tick.Seconds())
	}
	return plan, problems
}

// ViewPlan is like [Layout.Plan], without the problems.
func (l Layout) ViewPlan() *ivm.Plan {
	plan, _ := l.Plan()
	return plan
}

// Refusal returns an error if a materialized view can't be kept. Lint has looked only at one partition.
func (l Layout) Refusal() error {
	_, problems := l.Plan()
	return firstRefusal(problems)
}

func firstRefusal(problems []ivm.Problem) error {
	for _, p := range problems {
		if !p.Warning {
			return fmt.Errorf("SINK060 view %s: %s", p.View, p.Text)
		}
	}
	return nil
}

// Plain returns the layout with ordinary SQL views in the place of materialized ones.
func (l Layout) Plain() Layout {
	l.Plans = nil
	return l
}

// StoreOf returns where a version keeps the plan and the state of its materialized views.
func StoreOf(d sqldialect.Dialect, sink string, version int, kept viewstate.Kept) upkeep.Store {
	view := viewstate.View{Name: sink, Version: version}
	fault := func(err error) (driver.Fault, bool) { return sqldb.Fault(d, err) }
	return upkeep.Store{Dialect: d, Prefix: viewstate.SinkPrefix(view), Shared: kept.StepPrefix(view), Fault: fault}
}

// Store is [StoreOf] for the layout's version.
func (l Layout) Store() upkeep.Store {
	return StoreOf(l.Dialect, l.Sink.Name, l.Sink.Version, l.Sink.Kept)
}

// Catalog describes the sink to the compiler. A view reads a table as readers do, so the rows of a split table
// are a GROUP BY like any other.
func (l Layout) Catalog() *ivm.Catalog {
	c := &ivm.Catalog{Dialect: l.Dialect, Prefix: l.Store().StepPrefix(), Foreign: l.Untried, Eager: l.Sink.MarkBroken, Objects: l.Sink.Objects}
	for _, v := range l.Sink.Views {
		t := ivm.Table{Name: l.Table(v), Label: v.Table, Key: l.primaryKey(v), Named: v.Keys, Indexes: v.Indexes}
		for i := range v.Columns {
			column := ivm.Column{Name: v.Columns[i].Name, Type: l.described(v).Limited(i), Total: v.Columns[i].Role == rules.RoleAdd}
			t.Columns = append(t.Columns, column)
		}
		if l.Spread(v) == rules.Split {
			t.Columns = append(t.Columns, ivm.Column{Name: partitionColumn, Type: schema.Type{Kind: schema.Int32}})
		}
		c.Tables, c.Views = append(c.Tables, t), append(c.Views, ivm.Definition{Name: v.Table, SQL: l.read(v)})
	}
	for _, d := range l.Sink.Derived {
		c.Views = append(c.Views, ivm.Definition(d))
	}
	return c
}

// CreateSteps returns the statements that create what the materialized views need. They leave alone what exists.
func (l Layout) CreateSteps() []string { return fill.Statements(l.Store(), l.ViewPlan()) }

// ClockView returns the name of the SQL view that shows the clock of the materialized views.
func (l Layout) ClockView() string { return strings.ReplaceAll(l.Sink.Name, "-", "_") + "_clock" }
