package service

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Extend declares an optional package of Waltz, such as applier/service/personal. Extend and [ExtensionOf] are only
// for those packages: the types that they pass are internal.
func Extend(declaration any) Event {
	return Event{extension: declaration.(extension.Declaration[Options])}
}

// extensionKey is the key of an extension's state in the context of an effect.
type extensionKey struct{}

// ExtensionOf finds the extension of an event, a decision, a service, a sandbox or an effect's context. See [Extend].
func ExtensionOf(caller any) any {
	switch c := caller.(type) {
	case *Decision:
		return extension.Caller{State: c.by.extension.State, Placing: c.placing, Key: c.key, Fail: c.fail, Work: &c.work}
	case Event:
		return c.extension
	case *Service:
		return extension.Caller{State: c.part.State}
	case *Sandbox:
		return extension.Caller{State: c.decider.extension.State}
	}
	return extension.Caller{State: caller.(context.Context).Value(extensionKey{})}
}

// InspectExtension calls do with the state of a program's extension, and opens no instance. See [Extend].
func InspectExtension(ctx context.Context, o Options, all []Event, do func(state any) error) error {
	c, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return err
	}
	return c.inspect(ctx, all, func() error { return do(c.extension.State) })
}

// inspect calls do while the extension is open without an instance. Then it closes the log.
func (c candidate) inspect(ctx context.Context, all []Event, do func() error) (err error) {
	if c.extension, err = c.openExtension(ctx, c.options, all, nil); err == nil {
		err = do()
	}
	return errors.Join(err, c.extension.Close(), c.log.Close())
}

// openKeys connects to the database of keys. With existing, it creates no file.
func openKeys(ctx context.Context, d Database, existing bool) (t keytable.Table, err error) {
	if d == nil {
		return t, errors.New("the keys of personal data need a database: set WALTZ_KEYS_DB or Options.KeysDatabase")
	}
	t = keytable.Table{Dialect: anydb.Of(d).Dialect, Address: anydb.Of(d).Address}
	if !existing {
		t.DB, err = anydb.Of(d).OpenDB()
		return t, err
	}

	pools, err := openExisting(ctx, d, true)
	defer survey.Close(pools)
	if t.DB = pools[1]; t.DB == nil {
		return t, cmp.Or(err, errors.New("the file in WALTZ_KEYS_DB does not exist"))
	}
	delete(pools, 1)
	return t, nil
}

// OpenDB returns a pool that borrows the connections of the process, within its limit. The caller closes it.
func OpenDB(d Database) (*sql.DB, migrations.Dialect, error) {
	db, err := anydb.Of(d).OpenDB()
	return db, migrations.Dialect(anydb.Of(d).Dialect.ID()), err
}

func checkExtension(p *model.Program, all []Event) error {
	all = slices.DeleteFunc(slices.Clone(all), func(e Event) bool { return e.extension == nil })
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0].extension.Check(p)
	}
	return errors.New("personal.Keys is declared twice: declare it once, with all erasures")
}

// openExtension returns a Part that does nothing if there is no extension. enclosing finds the decision of a caller, or nil.
// If enclosing is nil itself, the extension is only inspected.
func (e *environment) openExtension(ctx context.Context, o *Options, all []Event, enclosing func(context.Context) *Decision) (extension.Part, error) {
	host := extension.Host{Program: e.program, Signature: e.signature, Log: e.log, Migrating: o.migrating, Inspecting: enclosing == nil}
	host.OpenKeys = func() (keytable.Table, error) { return openKeys(ctx, o.KeysDatabase, host.Inspecting) }
	host.ForbidPut = func(ctx context.Context, reason error) {
		if d := enclosing(ctx); d != nil {
			d.shared.Lock()
			defer d.shared.Unlock()
			if !d.ended && d.put == nil {
				d.unlocked.forbidden = reason
			}
		}
	}

	for _, event := range all {
		if event.extension != nil {
			return event.extension.Open(ctx, o, host)
		}
	}
	return extension.None(), nil
}

// extend lets decisions, effects and subscriptions find an open extension.
func (e *environment) extend(part extension.Part, reactions []*reaction) {
	e.extension = part
	for _, r := range reactions {
		if call := r.call; call != nil && part.State != nil {
			r.call = func(ctx context.Context, key string, cause any) (any, error) {
				return call(context.WithValue(ctx, extensionKey{}, part.State), key, cause)
			}
		}
		if deliver := r.deliver; deliver != nil && part.State != nil {
			r.deliver = func(ctx context.Context, batch []Message) error {
				return deliver(context.WithValue(ctx, extensionKey{}, part.State), batch)
			}
		}
	}
}

func (d *Decision) finishWork(ctx context.Context) error {
	if d.work == nil {
		return nil
	}
	return d.work.Finish(ctx)
}

// confirmWork is called after a commit. So its error must claim neither a success, nor that nothing was done.
func (c *call) confirmWork(ctx context.Context) error {
	if confirm := c.by.extension.Confirm; confirm != nil && c.appended != nil {
		if err := confirm(ctx, c.appended.work, c.appended.put.Value); err != nil {
			return &waltz.UnknownError{Partition: c.partition, Err: err}
		}
	}
	return nil
}

func (s *instance) runExtension(ctx context.Context) {
	admitted := func() bool {
		return s.tables.fences.Admitted() && s.owner.Status().Decides // the status may not know yet of a fence that judge has passed
	}
	s.part.Run(ctx, extension.Instance{Judge: s.tables.judge, Admitted: admitted})
}

// judge implements extension.Judge. It has its own decoder, because that of the tables learns from the order of its calls.
func (t *tables) judge(ctx context.Context, c waltz.Committed) (_ any, err error) {
	o := t.decoder.DecoderOptions
	terms := &o.Terms // the tables know only the fences of their own partitions
	if t.env.set.Has(c.Partition) {
		if terms, err = t.fences.Observe(ctx, &c); err != nil {
			return nil, err
		}
	}
	o.Observe = func(*waltz.Committed) (*fence.Terms, error) { return terms, nil }

	return project.NewDecoder(o).Accepted(c)
}
