package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/waltz"
)

func newDead() *command {
	return newGroup(&cobra.Command{
		Use:   "dead",
		Short: "List, retry and discard transactions that could not be applied",
		Long: `A dead letter is a transaction that an applier could not apply because of its data. With
the policies PolicyDeadLetter and PolicyQuarantineKey, the applier puts it into the table
waltz_dead_letters and continues. The view is incomplete until an operator has retried
or discarded each dead letter.

A service is a view. The commands also find its later versions, in the schemas, databases
or files whose names end in _v2, _v3 and so on.`,
		Example: "  waltz dead list --db postgres://app@localhost/app",
	}, newDeadList(), newDeadShow(), newDeadRetry(), newDeadDiscard(), newDeadCopy())
}

// openLetters opens the dead letters of the database that --db names, and of its services' later versions.
func openLetters(ctx context.Context, cmd *invocation) (*servicedb.Letters, error) {
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return nil, err
	}
	letters, err := servicedb.OpenLetters(ctx, cmd.db)
	if err != nil {
		return nil, cmp.Or(mustExist(cmd.db, "waltz migrate up"), blameSchema(ctx, cmd.db, err))
	}
	printSkipped(cmd.stderr, letters.Skipped)
	return letters, nil
}

// deadFlags are the flags that select the views that a command is about.
type deadFlags struct {
	view      string
	version   int
	partition int
	id        int64
}

func (flags *deadFlags) addDeadFlags(cmd *command) {
	dbFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.view, "view", "", "name of the view (default: all)")
	f.IntVar(&flags.version, "version", 0, "version of the view, or Version of the service (default: all)")
	f.IntVar(&flags.partition, "partition", -1, "partition (default: all)")
}

// onLetters calls do with the dead letters that the flags select. rows has one entry for
// each partition of each view.
func (flags *deadFlags) onLetters(ctx context.Context, cmd *invocation, do func(db *servicedb.Letters, rows []driver.Row) error) error {
	db, err := openLetters(ctx, cmd)
	if err != nil {
		return err
	}
	rows, err := flags.selected(db)
	if err == nil {
		err = do(db, rows)
	}
	return errors.Join(blameSchema(ctx, cmd.db, err), db.Close())
}

func (flags *deadFlags) selected(db *servicedb.Letters) ([]driver.Row, error) {
	var rows, stored []driver.Row
	for _, r := range db.Rows(flags.view) {
		if flags.partition >= 0 && int(r.Partition) != flags.partition {
			continue
		}
		if flags.version == 0 || r.Version == flags.version {
			rows = append(rows, r)
		} else if was, later := db.Stored(r.Ref); was == flags.version && !later {
			stored = append(stored, r)
		}
	}
	if len(rows) == 0 { // with the address of a service's later version, --version 1 has always meant that one
		rows = stored
	}
	if len(rows) == 0 && (flags.view != "" || flags.version != 0 || flags.partition >= 0) {
		return nil, errors.New("the database has no such view or partition; to see what there is: waltz dead list")
	}
	return rows, nil
}

// onLetter calls do with the letter that --id names.
func (flags *deadFlags) onLetter(ctx context.Context, cmd *invocation, do func(db *servicedb.Letters, r driver.Row, id waltz.ID) error) error {
	if err := checkID(cmd, flags.id); err != nil {
		return err
	}
	return flags.onLetters(ctx, cmd, func(db *servicedb.Letters, rows []driver.Row) error {
		r, err := theOneWith(ctx, cmd.stderr, db, rows, waltz.ID(flags.id))
		if err != nil {
			return err
		}
		return do(db, r, waltz.ID(flags.id))
	})
}

// theOneWith is like theOne, but prefers the database that --db names to the later versions of its
// services. It reports those that have a dead letter with the ID.
func theOneWith(ctx context.Context, stderr io.Writer, db *servicedb.Letters, rows []driver.Row, id waltz.ID) (driver.Row, error) {
	var named, later []driver.Row
	for _, r := range rows {
		if _, is := db.Stored(r.Ref); is {
			later = append(later, r)
		} else {
			named = append(named, r)
		}
	}
	if len(named) != 1 {
		return theOne(rows)
	}
	for _, r := range later {
		l, found, err := servicedb.ReadLetter(ctx, db, r.Ref, id, false)
		if err != nil {
			return r, err
		}
		if found && l.State != applier.LetterDiscarded {
			fmt.Fprintf(stderr, "this is about version %d of %s; for the dead letter %d of %s version %d, add --version %[5]d\n",
				named[0].Version, named[0].Name, id, r.Name, r.Version)
		}
	}
	return named[0], nil
}

// theOne returns the only row. It returns an error if there are several, because a
// transaction ID has a meaning in one partition only.
func theOne(rows []driver.Row) (driver.Row, error) {
	switch len(rows) {
	case 0:
		return driver.Row{}, errors.New("the database has no view: no applier has used it yet")
	case 1:
		return rows[0], nil
	}
	return driver.Row{}, usagef("--id needs one partition of one view, and the database has %d: choose one with %s", len(rows), telling(rows))
}

// telling returns the flags that tell rows apart.
func telling(rows []driver.Row) string {
	var flags []string
	if slices.ContainsFunc(rows, func(r driver.Row) bool { return r.Name != rows[0].Name }) {
		flags = append(flags, "--view")
	}
	if slices.ContainsFunc(rows, func(r driver.Row) bool { return r.Version != rows[0].Version }) {
		flags = append(flags, "--version")
	}
	if slices.ContainsFunc(rows, func(r driver.Row) bool { return r.Partition != rows[0].Partition }) {
		flags = append(flags, "--partition")
	}
	return strings.Join(flags, " and ")
}

func (flags *deadFlags) addIDFlag(cmd *command) {
	cmd.Flags().Int64Var(&flags.id, "id", -1, "ID of the transaction")
}

// checkID checks the value of --id, which is -1 if it was not given.
func checkID(cmd *invocation, id int64) error {
	if id < 0 && cmd.given("id") {
		return usagef("--id %d: transaction IDs start at 0", id)
	}
	return nil
}
