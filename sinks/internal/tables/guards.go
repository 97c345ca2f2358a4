package tables

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// This file has the guards with which a change checks that no failover has lost the ones before it.

// hasVersion is true if the registry has a version whose row meets a condition.
func hasVersion(sink string, version int, condition string) sqlviews.Guard {
	return sqlviews.Guard(fmt.Sprintf("EXISTS (SELECT 1 FROM waltz_sinks WHERE name = '%s' AND version = %d AND %s)", sink, version, condition))
}

// dropped is true if the registry lacks a version.
func dropped(sink string, version int) sqlviews.Guard {
	return "NOT " + hasVersion(sink, version, "1 = 1")
}

// samePublication is true while the registry has the last publication of a version.
func (v *Version) samePublication() sqlviews.Guard {
	return hasVersion(v.Sink, v.Version, fmt.Sprint("shown_at = ", max(v.ShownAt.UnixMilli(), 0)))
}

// samePlan returns a guard that is true while a version has the plan that it has now.
func (l Layout) samePlan(ctx context.Context, c sqltable.Conn) (sqlviews.Guard, error) {
	fingerprint, err := readFingerprint(ctx, c, l.Sink.Name, l.Sink.Version)
	return hasVersion(l.Sink.Name, l.Sink.Version, "fingerprint = "+l.Dialect.QuoteText(fingerprint)), err
}

// publishFilled is like [Registry.publish], but only while the batches keep all steps of a layout.
func (r *Registry) publishFilled(ctx context.Context, l Layout, p *publication) error {
	if l.plan() != nil {
		guard, err := l.samePlan(ctx, sqltable.Standard(r.DB))
		if err != nil {
			return err
		}
		stored, err := l.stored(ctx, sqltable.Standard(r.DB))
		if err != nil {
			return err
		}
		if len(r.filler(l, p.to).Stale(stored, nil)) > 0 {
			return fill.ErrOvertaken
		}
		p.Guards = append(p.Guards, guard)
	}
	err := r.publish(ctx, p)
	if err == nil && l.Published != nil {
		l.Published(time.UnixMilli(p.at))
	}
	return err
}
