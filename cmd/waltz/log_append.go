package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

func newLogAppend() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "append [DATA|-]",
		Short: "Append one transaction and print its ID",
		Long: `Append one transaction. Its data is the argument, or what the command reads from stdin.
The log must exist. waltz dev creates one. For a file of rows, use waltz log import.

Write a lock as NAME:NUMBER or NAME:TEXT. If TEXT looks like a number, write
NAME:"TEXT". The flag --hwm names the last transaction that you knew when you decided on
this one. The log refuses this one if a later transaction took one of its --read or
--write locks for write or append. By default, --hwm is the last transaction in the log,
so there is usually no conflict.

The log checks --key like a write lock. A key that was used long ago is known only to the
views, which store all keys. So this command can use it again.`,
		Example: `  waltz log append --log waltz://127.0.0.1:7171 --partition 2 --kind paid '{"amount":100}'
  waltz log append --log file:///var/tmp/waltz --write account:42 --hwm 1234 - < body.json`,
		Args: cobra.MaximumNArgs(1),
		RunE: runLogAppend,
	}
	logFlags(cmd)
	partitionFlag(cmd)
	f := cmd.Flags()
	f.String("kind", "", "name of the transaction's kind, or its header as a number (default: 0)")
	headerAlias(cmd)
	f.String("key", "", "idempotency key; it works like one more write lock")
	f.StringArray("read", nil, "lock to take for read; may be repeated")
	f.StringArray("write", nil, "lock to take for write; may be repeated")
	f.StringArray("append", nil, "lock to take for append; may be repeated")
	f.Int64("hwm", 0, "last transaction that you knew, or -1 for none (default: the last one in the log)")
	return cmd
}

type appendResult struct {
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
}

func runLogAppend(cmd *cobra.Command, args []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	header, kind, err := kindFlag(cmd)
	if err != nil {
		return err
	}
	tx, err := transactionFromFlags(cmd, args)
	if err != nil {
		return err
	}
	tx.Header = header
	if rowfile.LooksLikeLines(tx.Data) {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the data looks like JSON Lines, but all of it becomes one transaction: waltz log import appends one for each line")
	}
	return onLog(cmd, func(c *waltz.Client) error {
		return withKind(cmd, c, kind, func() error {
			ctx, cancel := withTimeout(cmd)
			defer cancel()
			if !cmd.Flags().Changed("hwm") {
				mark, err := c.HighWaterMark(ctx, p)
				if err != nil {
					return err
				}
				tx.Unseen = mark + 1
			}
			id, err := c.Append(ctx, p, tx)
			if err != nil {
				return err
			}
			return printObject(cmd, appendResult{p, id})
		})
	})
}

func transactionFromFlags(cmd *cobra.Command, args []string) (tx waltz.Transaction, err error) {
	f := cmd.Flags()
	hwm, err := f.GetInt64("hwm")
	if err != nil {
		return tx, err
	}
	if hwm < int64(waltz.None) {
		return tx, usagef("--hwm %d: high-water marks start at -1", hwm)
	}
	tx.Unseen, tx.Key = waltz.ID(hwm)+1, f.Lookup("key").Value.String()
	for _, mode := range []waltz.LockMode{waltz.LockRead, waltz.LockWrite, waltz.LockAppend} {
		locks, err := parseLocks(cmd, mode.String(), mode)
		if err != nil {
			return tx, err
		}
		tx.Locks = append(tx.Locks, locks...)
	}
	tx.Data, err = dataArgument(cmd, args)
	return tx, err
}

func parseLocks(cmd *cobra.Command, flag string, mode waltz.LockMode) ([]waltz.Lock, error) {
	texts, err := cmd.Flags().GetStringArray(flag)
	if err != nil {
		return nil, err
	}
	var locks []waltz.Lock
	for _, text := range texts {
		id, err := notation.Lock(text)
		if err != nil {
			return nil, usagef("--%s %v", flag, err)
		}
		locks = append(locks, waltz.Lock{LockID: id, Mode: mode})
	}
	return locks, nil
}

// dataArgument returns the argument. If there is none, or it is "-", it reads stdin.
func dataArgument(cmd *cobra.Command, args []string) ([]byte, error) {
	if len(args) == 1 && args[0] != "-" {
		return []byte(args[0]), nil
	}
	promptForStdin(cmd)
	type input struct {
		data []byte
		err  error
	}
	// A read from a terminal can't be interrupted. It ends with the process.
	read := make(chan input, 1)
	go func() {
		data, err := io.ReadAll(cmd.InOrStdin())
		read <- input{data, err}
	}()
	select {
	case in := <-read:
		if in.err != nil {
			return nil, fmt.Errorf("read data from stdin: %w", in.err)
		}
		return in.data, nil
	case <-cmd.Context().Done():
		return nil, errors.New("interrupted: nothing was appended")
	}
}

// promptForStdin says what to do if stdin is a terminal.
func promptForStdin(cmd *cobra.Command) {
	if f, is := cmd.InOrStdin().(*os.File); is && term.IsTerminal(int(f.Fd())) {
		fmt.Fprintln(cmd.ErrOrStderr(), "type the data, and end it with Enter and Ctrl-D; Ctrl-C gives up")
	}
}
