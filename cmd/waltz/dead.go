package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/waltz"
)

func newDead() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dead",
		Short: "List, retry and discard transactions that could not be applied",
		Long: `A dead letter is a transaction that an applier could not apply because of its data. With
the policies PolicyDeadLetter and PolicyQuarantineKey, the applier puts it into the table
waltz_dead_letters and continues. The view is incomplete until an operator has retried
or discarded each dead letter.

A service is a view. The commands also find its later versions, in the schemas, databases
or files whose names end in _v2, _v3 and so on.`,
		Example: "  waltz dead list --db postgres://app@localhost/app",
	}
	asGroup(cmd)
	cmd.AddCommand(newDeadList(), newDeadShow(), newDeadRetry(), newDeadDiscard())
	return cmd
}

// openLetters opens the dead letters of the database that --db names, and of its services' later versions.
func openLetters(cmd *cobra.Command) (*servicedb.Letters, error) {
	addr := cmd.Flag("db").Value.String()
	if err := connectDB(cmd, addr); err != nil {
		return nil, err
	}
	letters, err := servicedb.OpenLetters(cmd.Context(), addr)
	if err != nil {
		return nil, cmp.Or(mustExist(addr, viewdb.MigrateUp(addr)), blameSchema(cmd.Context(), addr, err))
	}
	printSkipped(cmd, letters.Skipped)
	return letters, nil
}

// deadFlags are the flags that select the views that a command is about.
func deadFlags(cmd *cobra.Command) {
	dbFlags(cmd)
	f := cmd.Flags()
	f.String("view", "", "name of the view (default: all)")
	f.Int("version", 0, "version of the view, or Version of the service (default: all)")
	f.Int("partition", -1, "partition (default: all)")
}

// onLetters calls do with the dead letters that the flags select. rows has one entry for
// each partition of each view.
func onLetters(cmd *cobra.Command, do func(db *servicedb.Letters, rows []driver.Row) error) error {
	db, err := openLetters(cmd)
	if err != nil {
		return err
	}
	rows, err := selected(cmd, db)
	if err == nil {
		err = do(db, rows)
	}
	return errors.Join(blameSchema(cmd.Context(), cmd.Flag("db").Value.String(), err), db.Close())
}

// listCommand returns the command that lists the dead letters of the database that cmd was
// asked about. It has no password.
func listCommand(cmd *cobra.Command) string {
	return "waltz dead list" + sameFlag(cmd, "db")
}

func selected(cmd *cobra.Command, db *servicedb.Letters) ([]driver.Row, error) {
	f := cmd.Flags()
	version, err := f.GetInt("version")
	if err != nil {
		return nil, err
	}
	partition, err := f.GetInt("partition")
	if err != nil {
		return nil, err
	}
	name := f.Lookup("view").Value.String()
	all, err := db.Rows(cmd.Context(), name)
	if err != nil {
		return nil, err
	}
	var rows, stored []driver.Row
	for _, r := range all {
		if partition >= 0 && int(r.Partition) != partition {
			continue
		}
		if version == 0 || r.Version == version {
			rows = append(rows, r)
		} else if was, later := db.Stored(r.Ref); was == version && !later {
			stored = append(stored, r)
		}
	}
	if len(rows) == 0 { // with the address of a service's later version, --version 1 has always meant that one
		rows = stored
	}
	if len(rows) == 0 && (name != "" || version != 0 || partition >= 0) {
		return nil, fmt.Errorf("the database has no such view or partition; to see what there is: %s", listCommand(cmd))
	}
	return rows, nil
}

// onLetter calls do with the letter that --id names.
func onLetter(cmd *cobra.Command, do func(db driver.Letters, r driver.Row, id waltz.ID) error) error {
	id, err := letterID(cmd)
	if err != nil {
		return err
	}
	return onLetters(cmd, func(db *servicedb.Letters, rows []driver.Row) error {
		r, err := theOneWith(cmd, db, rows, waltz.ID(id))
		if err != nil {
			return err
		}
		return do(db, r, waltz.ID(id))
	})
}

// theOneWith is like theOne, but prefers the database that --db names to the later versions of its
// services. It reports those that have a dead letter with the ID.
func theOneWith(cmd *cobra.Command, db *servicedb.Letters, rows []driver.Row, id waltz.ID) (driver.Row, error) {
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
		l, found, err := servicedb.ReadLetter(cmd.Context(), db, r.Ref, id, false)
		if err != nil {
			return r, err
		}
		if found && l.State != applier.LetterDiscarded {
			fmt.Fprintf(cmd.ErrOrStderr(), "this is about version %d of %s; for the dead letter %d of %s version %d, add --version %[5]d\n",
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
	names, versions, partitions := map[string]bool{}, map[int]bool{}, map[waltz.Partition]bool{}
	for i := range rows {
		names[rows[i].Name], versions[rows[i].Version], partitions[rows[i].Partition] = true, true, true
	}
	var flags []string
	for _, f := range []struct {
		name    string
		choices int
	}{{"--view", len(names)}, {"--version", len(versions)}, {"--partition", len(partitions)}} {
		if f.choices > 1 {
			flags = append(flags, f.name)
		}
	}
	return strings.Join(flags, " and ")
}

func idFlag(cmd *cobra.Command) {
	cmd.Flags().Int64("id", -1, "ID of the transaction")
}

// letterID returns --id, or -1 if it was not given.
func letterID(cmd *cobra.Command) (int64, error) {
	id, err := cmd.Flags().GetInt64("id")
	if err != nil {
		return 0, err
	}
	if id < 0 && cmd.Flags().Changed("id") {
		return 0, usagef("--id %d: transaction IDs start at 0", id)
	}
	return id, nil
}
