// Package servicediff compares the shared columns of two services. It only reads their tables, and needs neither
// their code nor published declarations.
//
// It holds a snapshot of each database. Under traffic, their high-water marks are rarely equal. But a row
// whose lock no transaction between the marks has taken is the same at both, so it can be compared.
// The other rows are postponed, and compared by the same rule in later snapshots. A followed table has no locks, so
// all its rows are postponed if one of its kinds is between the marks.
package servicediff

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Options say what to compare. Only Log and Builds are optional.
type Options struct {
	Versions [2]servicedb.Version
	Log      *waltz.Client     // without it, the marks must be equal
	Builds   []*contract.Build // the published builds, for their OwnColumns
	Limit    servicedb.Limit   // of each request to the log
	Wait     time.Duration     // for the first usable snapshots, and again for the postponed rows
	Progress func(line string)
}

// Report is the result of a comparison.
type Report struct {
	Tables     []*Table `json:"tables"`
	NotChecked []string `json:"not_checked,omitempty"`
	// Incomplete names those of them that should be equal.
	Incomplete []string `json:"incomplete,omitempty"`
	Recorded   bool     `json:"recorded,omitempty"`

	discards [2]contract.Discards // from before the first snapshots
}

type comparison struct {
	Options
	Report
	sides   [2]snapshot
	changed map[uint64]bool       // the hashes of the locks between the marks
	between map[waltz.Header]bool // the kinds between the marks
}

// Run compares two services. An error means that there is no result.
func Run(ctx context.Context, o Options) (*Report, error) {
	c := &comparison{Options: o}
	c.findTables()
	if len(c.Tables) == 0 {
		return nil, fmt.Errorf("the services share no table that can be compared; not checked: %q", c.NotChecked)
	}

	return &c.Report, viewdb.With(o.Versions[0].Place.Address, func(first viewdb.DB) error {
		return viewdb.With(o.Versions[1].Place.Address, func(second viewdb.DB) error {
			for i, db := range []viewdb.DB{first, second} {
				if err := c.addSide(ctx, i, db); err != nil {
					return err
				}
			}

			defer c.sides[0].close()
			defer c.sides[1].close()
			return c.run(ctx)
		})
	})
}

func (c *comparison) addSide(ctx context.Context, i int, db viewdb.DB) (err error) {
	v := &c.Versions[i]
	c.sides[i] = snapshot{db: db, service: v.Service, name: v.Service}
	if c.oneService() {
		c.sides[i].name = v.Copy().String()
	}

	c.discards[i].Copy = v.Copy()
	if readable, err := db.Catalog().Readable(ctx, viewstate.LettersTable); err != nil || !readable {
		return err
	}
	c.discards[i].Groups, err = contract.ReadDiscards(ctx, db.State(), v.Service)
	return err
}

func (c *comparison) oneService() bool { return c.Versions[0].Service == c.Versions[1].Service }

func (c *comparison) run(ctx context.Context) error {
	scanned := false
	for deadline := time.Now().Add(c.Wait); ; {
		err := c.align(ctx)
		for i := 0; err == nil && i < len(c.Tables); i++ {
			if scanned {
				err = c.recheck(ctx, c.Tables[i])
			} else {
				err = c.scan(ctx, c.Tables[i])
				deadline = time.Now().Add(c.Wait)
			}
		}
		if err == nil {
			err = c.confirm(ctx)
		}
		scanned = scanned || err == nil

		late := time.Now().After(deadline)
		if err != nil && (!errors.Is(err, errApart) || late && !scanned) {
			return err
		}
		if late || scanned && !slices.ContainsFunc(c.Tables, func(t *Table) bool { return t.Unsettled > 0 }) {
			return nil
		}

		c.Progress("waiting for the services to reach one position")
		if err := retry.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}
