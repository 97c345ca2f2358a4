package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/internal/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// headerArgument reads a value of --header: a number, or the name of a kind. For a number, name is "".
func headerArgument(text string) (_ waltz.Header, name string, _ error) {
	n, err := strconv.ParseInt(text, 0, 32)
	if err == nil {
		return waltz.Header(n), "", nil
	}
	if errors.Is(err, strconv.ErrRange) || txn.CheckKind(text) != nil {
		return 0, "", usagef("--header %.60q: want the name of a kind, or a whole number that fits into 32 bits", text)
	}
	return txn.HeaderOf(text), text, nil
}

// headerFlag reads a --header that has one value.
func headerFlag(cmd *cobra.Command) (_ waltz.Header, name string, _ error) {
	if f := cmd.Flag("header"); f.Changed {
		return headerArgument(f.Value.String())
	}
	return 0, "", nil
}

// kindsWait is how long a command waits for the names of kinds. They are in the metadata, and the log
// can be used while that is unreachable.
const kindsWait = 3 * time.Second

// declareKind tells the log the name of a kind, unless it is "". If the log does not answer in time, that
// is only a warning.
func declareKind(cmd *cobra.Command, c *waltz.Client, name string) error {
	if name == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), kindsWait)
	defer cancel()
	if err := c.DeclareKinds(ctx, name); err != nil && cmd.Context().Err() == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the log may show the kind %q as %d: %v\n", name, txn.HeaderOf(name), err)
	}
	return cmd.Context().Err()
}

// kindNames has the names of a log's kinds. It asks again when it meets a header that may have got
// a name since.
type kindNames struct {
	cmd    *cobra.Command
	client *waltz.Client
	all    map[waltz.Header]string // nil until the log has answered
	next   time.Time               // the log is not asked before
}

func newKindNames(cmd *cobra.Command, c *waltz.Client) *kindNames {
	k := &kindNames{cmd: cmd, client: c}
	k.ask()
	return k
}

func (k *kindNames) ask() {
	ctx, cancel := context.WithTimeout(k.cmd.Context(), kindsWait)
	defer cancel()
	all, err := k.client.Kinds(ctx)
	if err == nil {
		k.all, k.next = all, time.Now().Add(100*time.Millisecond)
		return
	}
	k.next = time.Now().Add(time.Minute)
	if k.cmd.Context().Err() == nil {
		fmt.Fprintf(k.cmd.ErrOrStderr(), "warning: kinds are shown as numbers: %v\n", err)
	}
}

// of returns the name of a header, or "".
func (k *kindNames) of(h waltz.Header) string {
	if k.all[h] == "" && txn.CanHaveName(h) && k.client != nil && time.Now().After(k.next) {
		k.ask()
	}
	return k.all[h]
}

// warnOfUnknown warns of names that nobody has declared, because they may be mistyped.
func (k *kindNames) warnOfUnknown(names []string) {
	known := slices.Sorted(maps.Values(k.all))
	for _, name := range names {
		if k.all != nil && !slices.Contains(known, name) {
			fmt.Fprintf(k.cmd.ErrOrStderr(), "warning: nobody has declared a kind %q in this log%s\n", name, mistake.Suggestion(name, known))
		}
	}
}
