package viewstate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"
)

// CaptureTable returns the name of the table in which a captured sink reports its state. It has one row.
func CaptureTable(sink string) string {
	return fmt.Sprintf("waltz_capture_%.5x", sha256.Sum256([]byte(sink)))
}

// CaptureSilenceMax is the time without a report after which a captured sink counts as not running.
const CaptureSilenceMax = 10 * time.Second

// CaptureState is what the marks of a captured sink don't tell its readers.
type CaptureState struct {
	Stopped       bool // by a problem, which may be in the source
	CapturerFails bool
	Silent        bool // for [CaptureSilenceMax], or since it has ended
}

// CaptureState returns the state of a captured sink. Its [CaptureTable] must exist.
func (s Store) CaptureState(ctx context.Context, sink string) (c CaptureState, err error) {
	table := CaptureTable(sink)
	query := fmt.Sprintf("SELECT stopped = 1, capturer_fails = 1, %s - reported_at >= %d FROM %s", s.dialect.Now(), CaptureSilenceMax.Milliseconds(), table)
	err = s.each(ctx, table, query, nil, []any{&c.Stopped, &c.CapturerFails, &c.Silent}, nil)
	return c, err
}

// CaptureManifest returns the last manifest that a version of a captured sink has applied, as JSON.
func (s Store) CaptureManifest(ctx context.Context, sink string, version int) (manifest string, err error) {
	table := CaptureTable(sink) + "_versions"
	err = s.each(ctx, table, "SELECT manifest FROM "+table+" WHERE version = ?", []any{version}, []any{&manifest}, nil)
	return manifest, err
}
