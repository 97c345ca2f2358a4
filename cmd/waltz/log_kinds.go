package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

type logKindsFlags struct{ declare []string }

func newLogKinds() *command {
	var flags logKindsFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "kinds",
		Short: "Print the names of the kinds of transactions",
		Long: `Print the names of the kinds that writers have declared, with their headers. Those that
begin with "waltz." are Waltz's own. A header that was written only as a number has no
name, and is not listed.

--declare first adds names that a writer has not declared. A prefix in a view's list of
ignored kinds matches only declared names. A log keeps up to 1,000 names, forever.`,
		Example: `  waltz log kinds --log waltz://127.0.0.1:7171
  waltz log kinds --log waltz://127.0.0.1:7171 --declare support.opened`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)
	cmd.Flags().StringArrayVar(&flags.declare, "declare", nil, "name of a kind to declare; may be repeated")
	return cmd
}

func (flags *logKindsFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	cmd.readsLog = len(flags.declare) == 0
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		limited, cancel := cmd.withTimeout(ctx)
		defer cancel()
		if err := c.DeclareKinds(limited, flags.declare...); err != nil {
			return err
		}
		return listKinds(ctx, cmd, c)
	})
}

type kindsResult struct {
	Kinds []kindJSON `json:"kinds"`
}

type kindJSON struct {
	Kind   string       `json:"kind"`
	Header waltz.Header `json:"header"`
}

func listKinds(ctx context.Context, cmd *invocation, c *waltz.Client) error {
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	names, err := c.Kinds(ctx)
	if err != nil {
		return err
	}
	out := kindsResult{Kinds: []kindJSON{}}
	for header, name := range names {
		out.Kinds = append(out.Kinds, kindJSON{name, header})
	}
	slices.SortFunc(out.Kinds, func(a, b kindJSON) int { return cmp.Compare(a.Kind, b.Kind) })
	if cmd.wantsJSON() {
		return printObject(cmd, out)
	}
	if len(out.Kinds) == 0 {
		_, err := fmt.Fprintln(cmd.stdout, "nobody has declared a kind in this log")
		return err
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "KIND\tHEADER")
	for _, k := range out.Kinds {
		fmt.Fprintf(w, "%s\t%d\n", k.Kind, k.Header)
	}
	return w.Flush()
}
