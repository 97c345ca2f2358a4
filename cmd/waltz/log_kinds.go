package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

func newLogKinds() *command {
	cmd := newCommand(runLogKinds, &cobra.Command{
		Use:   "kinds",
		Short: "Print the names of the kinds of transactions",
		Long: `Print the names of the kinds that writers have declared, with their headers. Those that
begin with "waltz." are Waltz's own. A header that was written only as a number has no
name, and is not listed.`,
		Example: "  waltz log kinds --log waltz://127.0.0.1:7171",
		Args:    cobra.NoArgs,
	})
	logFlags(cmd)
	return cmd
}

func runLogKinds(ctx context.Context, cmd *invocation, _ []string) error {
	return onLog(ctx, cmd, func(c *waltz.Client) error { return listKinds(ctx, cmd, c) })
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
