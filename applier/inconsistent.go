package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// The reasons for an [ErrInconsistent], as the database stores them.
const (
	codeGap  = "gap"
	codeDump = "dump"
)

// inconsistencies explains each reason, and names the remedy.
var inconsistencies = map[string]string{
	codeGap: "the tables lack a transaction below their high-water mark, as an earlier release can leave them after a failover of the database: " +
		"upgrade all instances, " + rebuildRemedy + ", and check the decisions since that failover",
	codeDump: "a dump was loaded under running processes, so the tables may not match their high-water mark, and decisions during the load may be wrong: " +
		viewstate.DumpRemedy + "; or rebuild the view",
}

// inconsistentError is an [ErrInconsistent].
type inconsistentError struct {
	ref  driver.Ref
	code string
}

func (e *inconsistentError) Error() string {
	return fmt.Sprintf("view %s: partition %d: %s", e.ref.Name, e.ref.Partition, inconsistencies[e.code])
}

func (e *inconsistentError) Unwrap() error { return ErrInconsistent }

// ReportGap records in the database that a partition's tables lack a transaction below their
// high-water mark. All instances then stop, and the view must be rebuilt. Package memory calls it
// when it has proof. The result is always an [ErrInconsistent], unless the view has no such partition.
func (a *engine) ReportGap(ctx context.Context, p waltz.Partition) error {
	part, err := a.partition(p)
	if err != nil {
		return err
	}
	return part.invalidate(ctx, codeGap)
}

// invalidate ends all snapshots of this instance, and stores the reason for the other instances and
// for later starts. It returns the reason as an error.
func (p *partition) invalidate(ctx context.Context, code string) error {
	reason := &inconsistentError{p.ref, code}
	p.a.inconsistent.Store(reason)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.a.o.Internal.StopGrace)
	defer cancel()
	for { // a dump may be about to bring the row back
		err := p.a.db.Invalidate(ctx, p.ref, code, code == codeDump) // a dump hits every view, and some may not have seen it
		if err == nil {
			return reason
		}
		if retry.Sleep(ctx, p.a.dumpPause()) != nil {
			return fmt.Errorf("%w (the next start will not know of this: %w)", reason, err)
		}
	}
}

// refuseDump returns an error if a view can't be opened, because a dump is being loaded.
func (a *engine) refuseDump(ctx context.Context) error {
	if loading, _ := a.db.LoadingDump(ctx); !loading { // a database that can't tell is still usable
		return nil
	}
	text := fmt.Sprintf("view %s: the database has only a part of a dump: start again when it is loaded; if the load has failed, %s", a.o.Name, viewstate.DumpRemedy)
	return &worded{text, []error{ErrInconsistent}}
}

// dumpsEvery is how often the driver looks for a dump.
const dumpsEvery = 5 * time.Second

// watchDumps keeps the driver's search for a dump up to date, until ctx ends.
func (a *engine) watchDumps(ctx context.Context) {
	for retry.Sleep(ctx, dumpsEvery) == nil {
		_, _ = a.db.LoadingDump(ctx) // the partitions report trouble
	}
}

// checkDump invalidates the view if a dump is the reason why its mark has gone back or is missing.
func (p *partition) checkDump(ctx context.Context, retry retryFunc) error {
	var loading bool
	_ = retry(ctx, func() (err error) { // a database that can't tell is still usable
		loading, err = p.a.db.LoadingDump(ctx)
		return err
	})
	if !loading {
		return nil
	}
	return p.invalidate(ctx, codeDump)
}

// missingTableCodes are the codes of a missing table in PostgreSQL and MySQL, and of an upsert into a
// table without its key, because pg_restore drops the keys first.
var missingTableCodes = []string{"42P01", "1146", "42P10"}

// explainMissing adds the likely cause to an error that stops the partition, if a table or the row of
// the mark is missing.
func (p *partition) explainMissing(ctx context.Context, err error) error {
	f, _ := p.a.db.Fault(err)
	code, _, _ := strings.Cut(f.Code, " ")
	_, ofHandler := errors.AsType[*TransactionError](err)
	rowMissing := errors.Is(err, sql.ErrNoRows) && !ofHandler
	if !rowMissing && !slices.Contains(missingTableCodes, code) {
		return err
	}
	for range dumpLooks {
		if dump := p.checkDump(ctx, p.retryQuietly); dump != nil {
			return fmt.Errorf("%w\n%w", dump, err)
		}
		if retry.Sleep(ctx, p.a.dumpPause()) != nil {
			break
		}
	}
	return fmt.Errorf("%w\nif a failover has lost it, start again; if a dump is being loaded: %s", err, viewstate.DumpRemedy)
}

// dumpLooks is how often explainMissing looks for a dump, which may be about to reach the table of the marks.
const dumpLooks = 20

// dumpPause is the time between two attempts to catch up with a dump.
func (a *engine) dumpPause() time.Duration { return min(a.o.Internal.RetryMin, 50*time.Millisecond) }
