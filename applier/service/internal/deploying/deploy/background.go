package deploy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/nullcheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// The first start of a build checks its added columns before it serves. Its later starts leave that to the background,
// because only what older instances have applied since can be wrong. A build waits again if it has found such a value, or if a
// release without one of its columns has started since, as in a rollback.

// postponeMin is the number of transactions from which the check would delay a start noticeably.
const postponeMin = 10_000

// build names the program in registry.Record.MissedBy.
func (m *Metadata) build() string { return m.Release(fence.Terms{}).Build }

// mayPostpone reports whether the check of the added columns is left to [Metadata.CheckColumns].
func (d *deployment) mayPostpone(r *registry.Record) bool {
	var applied int64
	for _, mark := range d.past.marks {
		applied += int64(mark + 1)
	}
	suspect := r.MissedBy == d.build() || r.Releases.LacksColumnSince(d.build(), d.Parts())
	return d.Restarts && applied >= postponeMin && !suspect
}

// NoteMissed makes the build's next start check before it serves, if this instance has found that a value is missing.
func (m *Metadata) NoteMissed(tables *store.Store) {
	if m.added.missed.Load() {
		m.noteNow(tables, func(r *registry.Record) { r.MissedBy = m.build() })
	}
}

// ColumnsPending reports whether the instance serves without having checked its added columns.
func (m *Metadata) ColumnsPending() bool { return m.added.postponed.Load() != nil }

// CheckColumns does the check that the start has postponed. It returns a *model.Stop if the tables lack a value.
// After another error, call it again. Calls must not overlap.
func (m *Metadata) CheckColumns(ctx context.Context, db *sql.DB) error {
	d := m.added.postponed.Load()
	d.DB = db
	err := d.replay(ctx, (*nullcheck.Partition).Start)
	if err == nil {
		err = d.settleColumns(ctx)
	}
	if err == nil {
		err = d.closeGaps(ctx)
	}
	if _, is := errors.AsType[*nullcheck.Missed](err); is {
		m.added.missed.Store(true)
		return &model.Stop{Text: err.Error()}
	}

	if err == nil {
		m.added.postponed.Store(nil)
	}
	return err
}

// checkFirstValue refuses a decision that gives a column its first value before the check has passed. That value stops
// the old release, which should remain usable if this one turns out to be refused.
func (m *Metadata) checkFirstValue(ctx context.Context, v model.View, c registry.Column) error {
	r, err := m.Read(ctx, v)
	if err == nil && m.ColumnsPending() && slices.Contains(r.Unused(m.declared, c.Table), c.Name) {
		// Callers must try again, as if the log were unavailable. The text leaves that out, because the log is well.
		return fmt.Errorf("%.0wthe column %s can't get its first value until this instance has checked the log for it", waltz.ErrUnavailable, c)
	}
	return err
}
