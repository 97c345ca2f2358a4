package viewread

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// verdictFor is how long the absence of differences is trusted, so that many reads share a query.
const verdictFor = 50 * time.Millisecond

// verified refuses decisions on a sink or a service in which a verification has found wrong rows.
type verified struct {
	db *database

	mu      sync.Mutex
	version int // that was last found to have none
	checked time.Time
}

// check returns an [ErrWrongRows] if a table differs. A materialized view that differs does not concern the tables.
func (v *verified) check(ctx context.Context, h *head, e *entry) error {
	if v.knownToBeRight(h.version) {
		return nil
	}

	read, command := differencesOfSink, "waltz sink verify"
	if h.source.Service {
		read, command = differencesOfService, "its program's command verify"
	}
	asked := time.Now()
	var differing []string
	err := v.db.read(ctx, func(ctx context.Context, in snapshot, _ *head) (err error) {
		differing, err = read(ctx, in, h)
		return err
	})
	if err != nil {
		return err
	}

	matters := func(check string) bool {
		return strings.HasPrefix(check, verdicts.TablePrefix) || e.kind != Table && strings.HasPrefix(check, verdicts.ViewPrefix)
	}
	if slices.ContainsFunc(differing, matters) {
		return refuse(ErrWrongRows, "no decision can depend on %s: a verification has found wrong rows: %s says how to repair them", h.source.title(), command)
	}

	if len(differing) == 0 {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.version = h.version
		v.checked = asked
	}
	return nil
}

// differencesOfSink returns the checks that have found differences.
func differencesOfSink(ctx context.Context, in snapshot, h *head) ([]string, error) {
	conn := sqltable.Standard(in.tx)
	hidden, err := verdicts.Hidden(ctx, conn, in.dialect)
	if err != nil {
		return nil, err
	}
	if hidden {
		return nil, refuse(ErrUnfit, "no decision can depend on %s: the gateway can't see what verifications have found: grant its user SELECT on %s", h.source.title(), heartbeat.Table)
	}

	found, err := verdicts.Read(ctx, conn, in.dialect, viewstate.View{Name: h.source.Name, Version: h.version})
	return found.Differing(), err
}

// differencesOfService is like differencesOfSink. It has only declared tables, whose replay is exact.
func differencesOfService(ctx context.Context, in snapshot, h *head) ([]string, error) {
	metadata, err := in.state().Metadata(ctx, h.source.Name)
	if err != nil {
		return nil, err
	}

	summary, err := viewstate.Summarize(metadata)
	return xslices.Map(summary.Wrong, func(table string) string { return verdicts.TablePrefix + table }), err
}

func (v *verified) knownToBeRight(version int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.version == version && time.Since(v.checked) < verdictFor
}
