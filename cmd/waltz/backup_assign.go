package main

import (
	"context"
	"encoding/hex"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/backup/writerlock"
)

// assignment has the flags of backup assign, and is its result.
type assignment struct {
	Destination string `json:"destination"`
	Writer      string `json:"writer"`
}

func newBackupAssign() *command {
	var flags assignment
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "assign",
		Short: "Let a log that has moved write its archive again",
		Long: `Let a log that has moved write its archive again. Only one folder may write the archive
of waltz dev or of an embedded log, and only one database a backup of a log in PostgreSQL.
Any other is refused, and names its token in waltz status and in its log output. Never
assign the archive to a copy of the real log.

The command fails while the present writer runs, which takes 15 seconds to find out.
Run it as the log's user. The log needs no restart.

` + destinationHelp,
		Example: `  waltz backup assign --to /mnt/archive/waltz --writer 5f0c9a7be2d41c38`,
		Args:    cobra.NoArgs,
	})
	cmd.Flags().StringVar(&flags.Destination, "to", "", "where the archive is: a folder or s3://BUCKET/PREFIX")
	cmd.Flags().StringVar(&flags.Writer, "writer", "", "the token that the refused log names")
	need(cmd, "to")
	need(cmd, "writer")
	return cmd
}

func (flags *assignment) run(ctx context.Context, cmd *invocation, _ []string) error {
	token, err := hex.DecodeString(flags.Writer)
	if err != nil || len(token) != writerlock.TokenBytes {
		return usagef("--writer: want the token that waltz status shows for the refused log")
	}
	store, err := openDestination("to", flags.Destination)
	if err != nil {
		return err
	}
	if err := writerlock.Assign(ctx, store, hex.EncodeToString(token)); err != nil {
		return err
	}
	return printObject(cmd, assignment{store.String(), flags.Writer})
}
