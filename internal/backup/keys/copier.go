package keys

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/waltz"
)

// Place opens a database that may have a table of keys. The caller closes it.
type Place func() (keytable.Table, error)

// Source says where a backup gets the keys.
type Source struct {
	Places []Place // of two copies of a table, the first counts
	// Named is set if an operator has named the places. Each must then have a table, and the records wait for their
	// keys. Otherwise only the tables of the log's services are copied, and the records don't wait after a failure.
	Named bool
	// Elsewhere is set if the operator saves the keys in another way.
	Elsewhere bool
}

var errNoTable = errors.New("the table waltz_personal_keys of the log's services is not visible in WALTZ_KEYS_DB, and not beside the log")

// Copier finds the tables of a [Source], and copies them with a [Saver]. Use a new one for each call of [backup.Run].
type Copier struct {
	source Source
	logger *slog.Logger

	declarations []byte
	roots        []string // that the declarations name; "" stands for any root key
	saver        Saver    // has no tables until they are found

	err     error // of the last attempt, unless Save has returned it
	job     retry.Job
	retryAt time.Time
}

// Attach makes a backup copy the keys of a source. Close the result after the run.
func Attach(o *backup.Options, source Source) *Copier {
	c := &Copier{source: source, logger: cmp.Or(o.Logger, slog.Default())}
	c.job = retry.Job{Name: "copy the keys of personal data", Logger: c.logger, Pauses: retry.Backoff{Min: time.Second, Max: 5 * time.Minute}}
	o.SaveKeys = c.save
	o.KeyState = c.state
	return c
}

// Err says why the backup lacks keys, or returns nil. Call it after the run.
func (c *Copier) Err() error {
	if c.err != nil {
		return fmt.Errorf("%w. %s", c.err, backup.KeysRemedy)
	}
	if gaps := c.saver.Gaps(); len(gaps) > 0 {
		return fmt.Errorf("no table has the keys of at least %s. %s. If they are lost, waltz backup verify says how to accept that", gaps, backup.KeysRemedy)
	}
	return nil
}

// Close closes the databases.
func (c *Copier) Close() {
	c.job.Reset()
	c.closeTables()
}

func (c *Copier) closeTables() {
	for _, table := range c.saver.Tables {
		_ = table.DB.Close() // it has only read
	}
	c.saver = Saver{}
}

func (c *Copier) state() backup.KeyState {
	return backup.KeyState{Keys: len(c.saver.Tables) > 0, KeysElsewhere: c.source.Elsewhere, KeyGaps: c.saver.Gaps()}
}

func (c *Copier) save(ctx context.Context, log *waltz.Client, store backup.Store, declarations []byte, records record.Frame, all bool) error {
	c.follow(declarations)
	isWanted := c.source.Named || len(c.roots) > 0 && !c.source.Elsewhere
	if !isWanted || !all && time.Now().Before(c.retryAt) {
		return nil
	}

	var err error
	if len(c.saver.Tables) == 0 {
		err = c.find(ctx)
	}
	if err == nil {
		err = c.saver.Save(ctx, log, store, records, all)
	}
	if err != nil {
		c.closeTables()
	}
	if c.source.Named || ctx.Err() != nil {
		return err
	}

	c.err = err
	if err == nil {
		c.job.Reset()
	} else {
		c.retryAt = time.Now().Add(c.job.Failed(ctx, err))
	}
	return nil
}

// follow begins again if the services have published other tables of keys.
func (c *Copier) follow(declarations []byte) {
	if bytes.Equal(declarations, c.declarations) {
		return
	}
	c.declarations = declarations

	var roots []string
	for _, b := range contract.Parse(declarations).Others("") {
		if b.HasPersonalData() {
			roots = append(roots, cmp.Or(b.Keys, &contract.Keys{}).Root)
		}
	}
	roots = slices.Compact(slices.Sorted(slices.Values(roots)))
	if !slices.Equal(roots, c.roots) {
		c.Close()
		c.roots = roots
		c.err = nil
		c.retryAt = time.Time{}
	}
}

// find gives the saver its tables.
func (c *Copier) find(ctx context.Context) error {
	c.saver.Logger = c.logger
	var found []string
	for _, open := range c.source.Places {
		table, err := open()
		if errors.Is(err, fs.ErrNotExist) && !c.source.Named {
			continue
		}
		if err != nil {
			return err
		}
		if c.source.Named {
			c.saver.Tables = append(c.saver.Tables, table)
			continue
		}

		root, err := rootOf(ctx, table)
		isPublished := slices.Contains(c.roots, root) || slices.Contains(c.roots, "")
		if root != "" && isPublished && !slices.Contains(found, root) {
			found = append(found, root)
			c.saver.Tables = append(c.saver.Tables, table)
			continue
		}
		if err := errors.Join(err, table.DB.Close()); err != nil {
			return err
		}
	}
	if len(c.saver.Tables) == 0 {
		return errNoTable
	}
	return nil
}

// rootOf returns the ID of a table's root key, or "" if the database has none.
func rootOf(ctx context.Context, table keytable.Table) (string, error) {
	if exists, err := table.Exists(ctx); err != nil || !exists {
		return "", keytable.Unavailable(err)
	}
	rows, err := table.Get(ctx)
	return keytable.KeyID(rows[keytable.RootRow]), err
}
