package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/viewdb"
	"github.com/waltz-log/waltz/waltz"
)

func newDead() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dead",
		Short: "List, retry and discard transactions that could not be applied",
		Long: `A dead letter is a transaction that an applier could not apply because of its data. With
the policies PolicyDeadLetter and PolicyQuarantineKey, the applier puts it into the table
waltz_dead_letters and continues. The view is incomplete until an operator has retried
or discarded each dead letter.`,
		Example: "  waltz dead list --db postgres://app@localhost/app",
	}
	asGroup(cmd)
	cmd.AddCommand(newDeadList(), newDeadShow(), newDeadRetry(), newDeadDiscard())
	return cmd
}

// openLetters opens the dead letters of the database at an address.
func openLetters(ctx context.Context, addr string) (driver.Letters, error) {
	if err := errors.Join(checkDB(addr), mustExist(addr, viewdb.MigrateUp(addr))); err != nil {
		return nil, err
	}
	return sqldb.OpenLetters(ctx, addr)
}

// deadFlags are the flags that select the views that a command is about.
func deadFlags(cmd *cobra.Command) {
	dbFlags(cmd)
	f := cmd.Flags()
	f.String("view", "", "name of the view (default: all)")
	f.Int("version", 0, "version of the view (default: all)")
	f.Int("partition", -1, "partition (default: all)")
}

// onLetters calls do with the dead letters that the flags select. rows has one entry for
// each partition of each view.
func onLetters(cmd *cobra.Command, do func(db driver.Letters, rows []driver.Row) error) error {
	addr := cmd.Flag("db").Value.String()
	if err := connectDB(cmd, addr); err != nil {
		return err
	}
	db, err := openLetters(cmd.Context(), addr)
	if err != nil {
		return err
	}
	rows, err := selected(cmd, db)
	if err == nil {
		err = do(db, rows)
	}
	return errors.Join(blameSchema(cmd.Context(), addr, err), db.Close())
}

// listCommand returns the command that lists the dead letters of the database that cmd was
// asked about. It has no password.
func listCommand(cmd *cobra.Command) string {
	return "waltz dead list" + sameFlag(cmd, "db")
}

func selected(cmd *cobra.Command, db driver.Letters) ([]driver.Row, error) {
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
		return nil, fmt.Errorf("read waltz_high_water_marks: %w", err)
	}
	var rows []driver.Row
	for _, r := range all {
		if (version == 0 || r.Version == version) && (partition < 0 || int(r.Partition) == partition) {
			rows = append(rows, r)
		}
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
	return onLetters(cmd, func(db driver.Letters, rows []driver.Row) error {
		r, err := theOne(rows)
		if err != nil {
			return err
		}
		return do(db, r, waltz.ID(id))
	})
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

// noLetter returns an error that says why a letter can't be used: it does not exist, for
// example, or it was discarded.
func noLetter(ctx context.Context, db driver.Letters, r driver.Row, id waltz.ID) error {
	l, found, err := readLetter(ctx, db, r.Ref, id, false)
	switch {
	case err != nil:
		return err
	case found && l.State == applier.LetterDiscarded:
		return fmt.Errorf("letter %d of view %s, partition %d, was discarded by %s (%s): this can't be undone", id, r.Name, r.Partition, l.ChangedBy, l.Reason)
	case found && l.State == applier.LetterHeld:
		return fmt.Errorf("letter %d of view %s, partition %d, waits behind an earlier letter that changes the same data: retry or discard that one", id, r.Name, r.Partition)
	}
	return fmt.Errorf("view %s has no dead letter %d in partition %d", r.Name, id, r.Partition)
}

// readLetter reads one letter, even if it was discarded.
func readLetter(ctx context.Context, db driver.Letters, r driver.Ref, id waltz.ID, data bool) (l applier.Letter, found bool, err error) {
	page, err := db.List(ctx, r, applier.LetterQuery{From: id, Limit: 1, Data: data, Discarded: true})
	if err != nil {
		return l, false, fmt.Errorf("read waltz_dead_letters: %w", err)
	}
	if len(page) == 0 || page[0].ID != id {
		return l, false, nil
	}
	return page[0], true, nil
}

// eachLetter calls visit for the letters of a partition, until visit returns false.
func eachLetter(ctx context.Context, db driver.Letters, r driver.Ref, q applier.LetterQuery, visit func(applier.Letter) bool) error {
	for {
		page, err := db.List(ctx, r, q)
		if err != nil {
			return fmt.Errorf("read waltz_dead_letters: %w", err)
		}
		for i := range page {
			if !visit(page[i]) {
				return nil
			}
			q.From = page[i].ID + 1
		}
		if len(page) < q.Limit {
			return nil
		}
	}
}

// lettersPage is the number of letters that are read at once.
const lettersPage = 500
