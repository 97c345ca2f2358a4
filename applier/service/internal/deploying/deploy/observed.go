package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
)

// noteWait is how long Note waits for the locks of the metadata.
const noteWait = 2 * time.Second

// Note calls change with what instances have observed, and tries to store the result. It may call change
// several times. It fails only if the metadata can't be read: a service must also run where it can't be written.
func (m *Metadata) Note(ctx context.Context, tables *store.Store, change func(*registry.Observed)) error {
	err := m.TryNote(ctx, tables, change)
	if errors.Is(err, registry.ErrBusy) {
		m.warnNotNoted(err)
		return nil
	}
	return err
}

// TryNote is like [Metadata.Note], for a caller that tries again later. If batches keep the locks for too long, it
// returns [registry.ErrBusy], and does not warn.
func (m *Metadata) TryNote(ctx context.Context, tables *store.Store, change func(*registry.Observed)) error {
	var was registry.Observed
	err := m.poll(connlimit.Urgent(ctx), tables, func(r *registry.Record) error {
		was = r.Observed.Clone()
		return nil
	})
	if err != nil {
		return err
	}
	changed := was.Clone()
	change(&changed)
	if changed.Equal(&was) {
		return nil
	}
	wait := noteWait
	if deadline, has := ctx.Deadline(); has { // the request needs the rest of its time
		wait = min(wait, time.Until(deadline)/4)
	}
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err = m.Change(limited, tables, func(r *registry.Record) { change(&r.Observed) })
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if limited.Err() != nil || tables.Contended(err) {
		return fmt.Errorf("%w: %w", registry.ErrBusy, err)
	}

	m.warnNotNoted(err)
	return nil
}

func (m *Metadata) warnNotNoted(err error) {
	m.Logger.Warn("the deploy metadata can't be updated, so a later release may not learn of this instance's routes and warnings", "error", err)
}

// NoteDamage stores that rows differ from the log, so that a restart does not hide it. It reports whether it could.
func (m *Metadata) NoteDamage(tables *store.Store) (stored bool) {
	return m.noteNow(tables, func(r *registry.Record) { r.Damaged = time.Now().UTC() })
}

func (m *Metadata) noteNow(tables *store.Store, change func(*registry.Record)) (stored bool) {
	ctx, cancel := context.WithTimeout(context.Background(), noteWait) // an instance that stops may be the only witness
	defer cancel()

	return m.Change(ctx, tables, change) == nil
}
