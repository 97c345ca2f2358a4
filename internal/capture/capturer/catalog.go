package capturer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// catalog is what a session knows of the source's catalog.
type catalog struct {
	*Options
	conn        *pgsource.Conn
	publication string

	state    *pgsource.State
	names    capture.Names
	setup    error // what an administrator must do to the publication, or nil
	last     pgsource.Look
	lookedAt time.Time
	created  bool // it has created the publication
}

// read reads the catalog, and makes the publication fit it.
func (c *catalog) read(ctx context.Context) error {
	state, err := c.conn.InspectBound(ctx, c.Tables, c.names, c.Objects...)
	if err != nil {
		return err
	}
	if state.Look.Harm != nil {
		return state.Look.Harm
	}
	report, err := c.conn.Publish(ctx, state)
	if err != nil {
		return err
	}
	for _, finding := range slices.Concat(report.Problems, report.Warnings) {
		if finding.Urgent {
			c.Logger.Error("writes to a table of the source fail", "problem", finding.Text, "sql", pgsource.Script(finding.SQL...))
		}
	}
	if len(report.Planned) > 0 {
		c.Logger.Info("the publication was changed", "sql", pgsource.Script(report.Planned...))
		c.created = c.created || state.Publication == 0
		if err := retry.Sleep(ctx, pauseMin); err != nil {
			return err
		}
		return c.read(ctx) // a migration may have continued meanwhile
	}
	if c.Names != nil {
		c.names = c.Names(&state.Catalog)
	}
	c.state = state
	c.setup = report.Err()
	c.last = state.Look
	c.lookedAt = time.Now()
	return nil
}

// look waits until some committed transactions are visible, and reports whether the catalog may have changed by then.
func (c *catalog) look(ctx context.Context, xids []uint32) (changed bool, err error) {
	pauses := retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for {
		if c.last, err = c.lookOnce(ctx); err != nil {
			return false, err
		}
		if c.last.Harm != nil { // the commits for which this waits may be waiting for the capturer
			return false, c.last.Harm
		}
		if xids = slices.DeleteFunc(xids, c.last.Snapshot.Sees); len(xids) == 0 {
			c.lookedAt = time.Now()
			return c.last.Digest != c.state.Look.Digest, nil
		}
		if pauses.Wait(ctx) != nil {
			return false, ctx.Err()
		}
	}
}

func (c *catalog) lookOnce(ctx context.Context) (pgsource.Look, error) {
	ctx, cancel := context.WithTimeout(ctx, c.QueryMax)
	defer cancel()
	return c.conn.Look(ctx, c.state)
}

func (c *catalog) slot(ctx context.Context) (pgsource.Slot, error) {
	ctx, cancel := context.WithTimeout(ctx, c.QueryMax)
	defer cancel()
	return c.conn.Slot(ctx)
}

// plan returns the manifest that follows another: see [plan].
func (c *catalog) plan(was *capture.Manifest, why causes) *capture.Manifest {
	needs, err := c.Needs(&c.state.Catalog)
	wanted, problems := resolve(c.state, needs)
	if err != nil {
		// A view that does not fit now may fit again soon. Its other tables should then need no copy.
		wanted, _ = resolve(c.state, slices.Concat(needs, needsOf(was)))
		problems = append(problems, err.Error())
	}
	if c.setup != nil {
		problems = append(problems, c.setup.Error())
	}
	m := plan(was, c.state, wanted, why)
	m.Names = c.names
	m.Problem = lines(problems...)
	return m
}

// publishes reports whether the publication has the relation with an OID.
func (c *catalog) publishes(ctx context.Context, oid uint32) (has bool, err error) {
	const query = `SELECT EXISTS (SELECT FROM pg_publication_tables p
		JOIN pg_namespace n ON n.nspname = p.schemaname JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
		WHERE p.pubname = $1 AND c.oid = $2)`
	ctx, cancel := context.WithTimeout(ctx, c.QueryMax)
	defer cancel()
	if err := c.conn.QueryRow(ctx, query, c.publication, oid).Scan(&has); err != nil {
		return false, fmt.Errorf("read the tables of publication %s: %w", c.publication, err)
	}
	return has, nil
}
