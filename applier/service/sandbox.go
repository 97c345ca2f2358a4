package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/commute"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Sandbox tests decisions without a log and without a database: given these transactions, a request gives a certain
// result. It checks each transaction as a service does, and examines each call of a function of [Apply] for changes
// that depend on other rows, on the clock or on chance. Use it in one goroutine.
type Sandbox struct {
	// Now is what [Decision.Now] returns, and Caller what [Decision.Caller] does. A test may set them at any time.
	Now    time.Time
	Caller string
	// Request is what [Decision.Request] returns, such as one of httptest.NewRequest. Default: nil.
	Request *http.Request
	// Partition is where [Sandbox.Given] says that followed transactions come from. Change it between
	// two of them to check that they commute. See [Follow].
	Partition waltz.Partition
	// RequestKeysFor is [Options.RequestKeysFor]. In a sandbox, a key expires exactly after that time.
	RequestKeysFor time.Duration
	// Database is the server on which [Report.In] runs a SELECT. Use the kind of database that the service has, because
	// functions, LIKE and division differ. Each call creates a schema of PostgreSQL or a database of MySQL beside
	// Database, and drops it again. Default: SQLite in memory.
	Database Database

	decider   *decider
	deciding  *Decision // the last decision that has begun, or nil
	reactions []*reaction
	err       error // of the declarations
	state     sandboxSource
	order     commute.Checker
	requests  int
	commits   waltz.ID
	done      map[string]sandboxRequest // by their keys
	open      []sandboxTask             // by the time when they are due

	undelivered map[*reaction][]*model.Transaction // by subscription
}

// NewSandbox returns a sandbox with empty tables. If Open would refuse the kinds, its methods return that error.
func NewSandbox(all ...Event) *Sandbox {
	b := &Sandbox{Now: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
	b.undelivered = map[*reaction][]*model.Transaction{}
	b.done = map[string]sandboxRequest{}
	b.state = sandboxSource{rows: map[model.RowID]rowtype.Row{}, entries: index.Set{}, entities: map[string]any{}}
	e := &environment{
		program: new(model.Program), partitioner: model.Partitioner{Count: 1},
		logger: warnings.New(slog.New(slog.DiscardHandler)), now: func() time.Time { return b.Now },
	}
	program, reactions, err := newProgram(all)
	if err == nil {
		e.program = program
	}
	decoder := project.NewDecoder(project.DecoderOptions{Program: e.program, Recent: new(model.Recent)})
	b.decider = &decider{environment: e, decoder: decoder, locksMax: record.LocksDefault, sandbox: b}
	b.reactions = reactions

	part, failed := e.openExtension(context.Background(), new(Options), all, func(context.Context) *Decision { return b.deciding })
	e.extend(part, reactions)
	b.err = cmp.Or(err, failed)
	return b
}

// Given applies transactions that have happened before. They cause reactions, too: see [Sandbox.Advance].
func (b *Sandbox) Given(transactions ...any) error {
	for i, value := range transactions {
		if err := b.given(value); err != nil {
			return fmt.Errorf("given transaction %d: %w", i+1, err)
		}
	}
	return b.err
}

// When makes a decision, applies its transaction, and returns the transaction, or nil after [Unchanged]. The
// errors are those of [Service.Decide]. New IDs are the same in each run of a test.
func (b *Sandbox) When(decide func(d *Decision) error) (transaction any, _ error) {
	if b.err != nil {
		return nil, b.err
	}
	b.requests++
	ctx := WithCaller(context.Background(), b.Caller)
	c := b.decider.newCall(ctx, fmt.Sprint("request ", b.requests), decide)
	c.request = b.Request
	return b.decide(ctx, c)
}

func (b *Sandbox) decide(ctx context.Context, c *call) (transaction any, _ error) {
	d := &Decision{call: c, ctx: ctx, source: &b.state}
	b.deciding = d
	err := d.execute()
	if err == nil {
		_, err = d.build(new(txcontext.Builder))
	}
	if errors.Is(err, errUnchanged) {
		return nil, nil
	} else if err != nil {
		return nil, b.explain(err)
	}
	b.commit(d.put)
	return d.put.OwnValue(), nil
}

// explain returns the error of a decision, with what a service would only log.
func (b *Sandbox) explain(err error) error {
	err = txcontext.Final(err)
	if declined, is := errors.AsType[*txcontext.DeclinedError](err); is {
		declined.Mark = b.commits - 1
	}
	if errors.Is(err, waltz.ErrTooManyLocks) {
		return fmt.Errorf("%w; to change each row of a group, use ForEach", err)
	}
	return err
}

// commit applies a transaction whose rows and entries are computed.
func (b *Sandbox) commit(p *model.Put) {
	for _, r := range p.Rows {
		b.state.rows[r.ID()] = r.After
	}
	for i := range p.Moves {
		b.state.entries.Move(&p.Moves[i])
	}
	b.commits++
	b.decider.extension.Committed(p.Value)
	b.committed(p)
}

// reader returns a decision that only reads.
func (b *Sandbox) reader() *Decision {
	return &Decision{call: &call{by: b.decider}, ctx: context.Background(), source: &b.state}
}

// CodeOf is [Service.CodeOf].
func (b *Sandbox) CodeOf(err error) Code { return b.decider.codeOf(err) }

// In returns a row of a sandbox.
func (t *Table[K, R]) In(b *Sandbox, key K) (row R, found bool) {
	if u, err := t.use(key); err == nil {
		row, found, _ = t.unpack(&u, b.state.rows[u.ID()]) // it was packed by this table
	}
	return row, found
}

// Set sets the value that decisions in a sandbox read. A sandbox runs no SQL, so transactions don't change it.
func (e *Entity[K, V]) Set(b *Sandbox, key K, value V) {
	u := e.use(e.normal(key))
	b.state.entities[u.Name()] = value
}
