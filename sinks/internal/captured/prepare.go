package captured

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Prepare comes before the sink's own capturer starts. It calls tryOut, which checks the file against the source
// and the target, unless the target already has the file's mirrors and views. So a mistake leaves no slot behind, and does
// not change what is captured. It waits while a database does not answer. passes is for errors of the source.
func (r *Runner) Prepare(ctx context.Context, tryOut func() error, passes func(error) bool) error {
	pauses := retry.Backoff{Min: waitMin, Max: waitMax}
	for {
		var known bool
		st, err := r.store.readIfAny(ctx)
		if err == nil {
			known, err = r.knowsFile(ctx, st)
		}
		if r.Transient(err) && r.captures(ctx) {
			return nil // the slot must not hold WAL while the target is down
		}
		if err == nil && !known {
			err = r.store.checkSchema(ctx)
		}
		if err == nil && !known {
			if err = tryOut(); err != nil {
				err = r.store.unlessChanged(ctx, st, err)
			}
		}
		_, waits := errors.AsType[waitError](err)
		if err == nil || !waits && !errors.Is(err, errChanged) && !r.Transient(err) && !passes(err) {
			return err
		}
		if ctx.Err() == nil {
			r.tell(Waiting, err.Error())
		}
		if pauses.Wait(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// AwaitCapturer waits until the sink's own capturer has closed started. If that takes long, it reports why.
func (r *Runner) AwaitCapturer(ctx context.Context, started <-chan struct{}) error {
	select {
	case <-started:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(10 * r.poll):
	}

	// As a problem of the capturer, it also tells readers that the views don't follow the source.
	const reason = "its capturer is still starting; a new replication slot waits for the source's open transactions"
	r.Monitor.set(report{State: Waiting, Detail: reason, CapturerProblem: reason})
	parallel.Wake(r.news)
	stop := parallel.Start(ctx, r.keepReporting)
	defer stop()

	select {
	case <-started:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// knowsFile reports whether the newest version in the target has the mirrors that the file needs, and, if
// readers see it, the file's views.
func (r *Runner) knowsFile(ctx context.Context, st *state) (bool, error) {
	if st.newest() == nil {
		return false, nil
	}
	v, err := r.store.load(ctx, st.newest())
	if err != nil {
		return false, err
	}
	b, wrong := r.Bind(&v.catalog.Catalog, v.Version, v.Invalid...)
	if fits := wrong == nil && v.fits(b); !fits || !v.Shown {
		return fits, nil
	}
	stored, err := r.store.registry.Find(ctx, r.store.sink, v.Version)
	if err != nil {
		return false, err
	}
	b.Layout.Keep(v.kept())
	return stored.Publishes(b.Layout), nil
}

// captures reports whether the log is known to have the capture.
func (r *Runner) captures(ctx context.Context) bool {
	head, err := r.reader.Head(ctx)
	return err == nil && head.Manifest != nil
}

// checkSchema returns an error with the SQL for an administrator, if PostgreSQL has no schema in which the sink
// can create tables.
func (s *Store) checkSchema(ctx context.Context) error {
	if s.dialect != sqldialect.PostgreSQL {
		return nil
	}
	const query = `SELECT coalesce(quote_ident(current_schema()), current_setting('search_path')), quote_ident(current_user),
		coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)`
	var path, user string
	var allowed bool
	if err := s.registry.DB.QueryRowContext(ctx, query).Scan(&path, &user, &allowed); err != nil || allowed {
		return err
	}
	unnamed := func(name string) bool { return name == `"$user"` || name == `""` || name == "" }
	names := slices.DeleteFunc(strings.Split(strings.ReplaceAll(path, ", ", ","), ","), unnamed)
	if len(names) == 0 {
		return fmt.Errorf("user %s has no schema in the target: add the parameter search_path to its address", user)
	}
	return fmt.Errorf(`user %[1]s can't create tables in schema %[2]s of the target. An administrator must run this in the target:

  CREATE SCHEMA IF NOT EXISTS %[2]s;
  GRANT USAGE, CREATE ON SCHEMA %[2]s TO %[1]s;`, user, names[0])
}
