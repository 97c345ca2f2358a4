package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

type logAppendFlags struct {
	kind   string
	key    string
	shared bool
	read   []string
	write  []string
	append []string
	hwm    int64
}

func newLogAppend() *command {
	var flags logAppendFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "append [DATA|-]",
		Short: "Append one transaction and print its ID",
		Long: `Append one transaction. Its data is the argument, or what the command reads from stdin.
The log must exist: waltz dev creates one in a folder, and --create one in PostgreSQL.
For a file of rows, use waltz log import.

Write a lock as NAME:NUMBER or NAME:TEXT. If TEXT looks like a number, write
NAME:"TEXT". The flag --hwm names the last transaction that you knew when you decided on
this one. The log refuses this one if a later transaction took one of its --read or
--write locks for write or append. By default, --hwm is the last transaction in the log,
so there is usually no conflict.

A --key commits once in its partition for at least 24 hours, whatever --hwm is. A repeat
prints the ID of the first transaction. If that one has other content, the command fails.`,
		Example: `  waltz log append --log waltz://127.0.0.1:7171 --partition 2 --kind paid '{"amount":100}'
  waltz log append --log file:///var/tmp/waltz --write account:42 --hwm 1234 - < body.json`,
		Args: cobra.MaximumNArgs(1),
	})
	logFlags(cmd)
	createFlag(cmd)
	partitionFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.kind, "kind", "", "name of the transaction's kind, or its header as a number (default: 0)")
	f.StringVar(&flags.key, "key", "", "idempotency key, with which a repeat appends nothing")
	f.BoolVar(&flags.shared, "shared-key", false, "several transactions have --key on purpose, so it only works like one more write lock")
	f.StringArrayVar(&flags.read, "read", nil, "lock to take for read; may be repeated")
	f.StringArrayVar(&flags.write, "write", nil, "lock to take for write; may be repeated")
	f.StringArrayVar(&flags.append, "append", nil, "lock to take for append; may be repeated")
	f.Int64Var(&flags.hwm, "hwm", 0, "last transaction that you knew, or -1 for none (default: the last one in the log)")
	return cmd
}

type appendResult struct {
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
}

func (flags *logAppendFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	p, err := partition(cmd)
	if err != nil {
		return err
	}
	header, kind, err := flags.kindFlag(cmd)
	if err != nil {
		return err
	}
	tx, err := flags.transactionFromFlags(ctx, cmd, args)
	if err != nil {
		return err
	}
	tx.Header = header
	if rowfile.LooksLikeLines(tx.Data) {
		fmt.Fprintln(cmd.stderr, "warning: the data looks like JSON Lines, but all of it becomes one transaction: waltz log import appends one for each line")
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		return withKind(ctx, cmd, c, kind, func() error {
			ctx, cancel := cmd.withTimeout(ctx)
			defer cancel()
			if !cmd.given("hwm") {
				mark, err := c.HighWaterMark(ctx, p)
				if err != nil {
					return err
				}
				tx.Unseen = mark + 1
			}
			id, err := appendOnce(ctx, cmd, c, p, &tx)
			if err != nil {
				return err
			}
			return printObject(cmd, appendResult{p, id})
		})
	})
}

// appendOnce returns the ID of a new transaction, or of the earlier one that has its key and its content.
func appendOnce(ctx context.Context, cmd *invocation, c *waltz.Client, p waltz.Partition, tx *waltz.Transaction) (waltz.ID, error) {
	id, refused := c.Append(ctx, p, *tx)
	conflict, is := errors.AsType[*waltz.LockConflictError](refused)
	if !is || tx.Key == "" || tx.SharedKey {
		return id, refused
	}

	found, err := c.Fetch(ctx, p, []waltz.ID{conflict.TransactionID})
	if err != nil {
		return waltz.None, fmt.Errorf("%w, which may have this key, and can't be compared: %w", refused, err)
	}
	first := &found[0]
	if !fingerprint.SameKey(tx, first) {
		return waltz.None, refused
	}
	if !fingerprint.SameContent(tx, first) {
		return waltz.None, fmt.Errorf("transaction %d:%d has this --key, but other content: use another key, or add --shared-key if they share it on purpose", p, first.ID)
	}
	voids, err := newKindNames(ctx, cmd, c).voids(c, p, first.ID)
	if err != nil {
		return waltz.None, err
	}
	if voids.Has(first) {
		return waltz.None, fmt.Errorf("this repeats transaction %d:%d, which was declared void: to book it again, use a new --key", p, first.ID)
	}
	fmt.Fprintf(cmd.stderr, "this repeats transaction %d:%d, so nothing was appended\n", p, first.ID)
	return first.ID, nil
}

func (flags *logAppendFlags) transactionFromFlags(ctx context.Context, cmd *invocation, args []string) (tx waltz.Transaction, err error) {
	if flags.hwm < int64(waltz.None) {
		return tx, usagef("--hwm %d: high-water marks start at -1", flags.hwm)
	}
	tx = waltz.Transaction{Unseen: waltz.ID(flags.hwm) + 1, Key: flags.key, Once: true, SharedKey: flags.shared}
	locks := map[waltz.LockMode][]string{waltz.LockRead: flags.read, waltz.LockWrite: flags.write, waltz.LockAppend: flags.append}
	for _, mode := range []waltz.LockMode{waltz.LockRead, waltz.LockWrite, waltz.LockAppend} {
		for _, text := range locks[mode] {
			id, err := notation.Lock(text)
			if err != nil {
				return tx, usagef("--%s %v", mode, err)
			}
			tx.Locks = append(tx.Locks, waltz.Lock{LockID: id, Mode: mode})
		}
	}
	tx.Data, err = dataArgument(ctx, cmd, args)
	return tx, err
}

// dataArgument returns the argument. If there is none, or it is "-", it reads stdin.
func dataArgument(ctx context.Context, cmd *invocation, args []string) ([]byte, error) {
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
		data, err := io.ReadAll(cmd.stdin)
		read <- input{data, err}
	}()
	select {
	case in := <-read:
		if in.err != nil {
			return nil, fmt.Errorf("read data from stdin: %w", in.err)
		}
		return in.data, nil
	case <-ctx.Done():
		return nil, errors.New("interrupted: nothing was appended")
	}
}

// promptForStdin says what to do if stdin is a terminal.
func promptForStdin(cmd *invocation) {
	if f, is := cmd.stdin.(*os.File); is && term.IsTerminal(int(f.Fd())) {
		fmt.Fprintln(cmd.stderr, "type the data, and end it with Enter and Ctrl-D; Ctrl-C gives up")
	}
}

// kindFlag reads a --kind that has one value.
func (flags *logAppendFlags) kindFlag(cmd *invocation) (_ waltz.Header, name string, _ error) {
	if !cmd.given("kind") {
		return 0, "", nil
	}
	return kindArgument(flags.kind)
}
