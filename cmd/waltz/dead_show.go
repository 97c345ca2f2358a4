package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/waltz"
)

func newDeadShow() *command {
	var flags deadFlags
	cmd := newCommand(flags.runDeadShow, &cobra.Command{
		Use:     "show",
		Short:   "Print one dead letter with its data and the whole error",
		Example: "  waltz dead show --db sqlite:///var/tmp/view.db --view ledger --partition 0 --id 4711",
		Args:    cobra.NoArgs,
	})
	flags.addDeadFlags(cmd)
	flags.addIDFlag(cmd)
	need(cmd, "id")
	return cmd
}

func (flags *deadFlags) runDeadShow(ctx context.Context, cmd *invocation, _ []string) error {
	return flags.onLetter(ctx, cmd, func(db *servicedb.Letters, r driver.Row, id waltz.ID) error {
		l, found, err := servicedb.ReadLetter(ctx, db, r.Ref, id, true)
		if err != nil {
			return err
		}
		if !found {
			return servicedb.NoLetter(ctx, db, r, id)
		}
		letter := toLetterJSON(r.Ref, &l, true)
		return printResult(cmd, letter, letter.print)
	})
}

func (l letterJSON) print(out io.Writer) error {
	record := l.recordJSON
	data := record.DataBase64
	if record.Data != nil {
		data = *record.Data
	}
	for _, line := range []struct {
		name  string
		value any
	}{
		{"view", fmt.Sprintf("%s version %d", l.View, l.Version)},
		{"transaction", fmt.Sprintf("%d of partition %d, committed %s", l.TransactionID, l.Partition, fieldText(l.Time))},
		{"state", l.State},
		{"kind", fmt.Sprintf("%s (header %d)", l.Kind, l.Header)},
		{"key", fmt.Sprintf("%q", l.Key)},
		{"view keys", l.ViewKeys},
		{"error", fmt.Sprintf("%s %s: %s", l.Class, l.Code, l.Error)},
		{"failed", fmt.Sprintf("%s, attempts %d, last by %s", fieldText(l.FailedAt), l.Attempts, l.Instance)},
		{"reason", l.Reason},
		{"changed by", l.ChangedBy},
		{"data", data},
	} {
		// Further lines of a value are indented, so that they can't pass for other fields.
		value := strings.ReplaceAll(fmt.Sprint(line.value), "\n", fmt.Sprintf("\n%12s ", ""))
		if _, err := fmt.Fprintf(out, "%-12s %s\n", line.name, value); err != nil {
			return err
		}
	}
	return nil
}
