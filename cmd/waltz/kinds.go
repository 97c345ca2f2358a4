package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/notation"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/internal/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// headerArgument reads a value of --header: a number, or the name of a kind. For a number, name is "".
func headerArgument(text string) (_ waltz.Header, name string, _ error) {
	h, name, err := notation.Kind(text)
	if err != nil {
		return 0, "", usagef("--header %v", err)
	}
	return h, name, nil
}

// headerFlag reads a --header that has one value.
func headerFlag(cmd *cobra.Command) (_ waltz.Header, name string, _ error) {
	if f := cmd.Flag("header"); f.Changed {
		return headerArgument(f.Value.String())
	}
	return 0, "", nil
}

// declareKind tells the log the name of a kind, unless it is "". If the log does not answer in time, that
// is only a warning.
func declareKind(cmd *cobra.Command, c *waltz.Client, name string) error {
	if name == "" {
		return nil
	}
	if err := notation.NewNames(c).Declare(cmd.Context(), name); err != nil && cmd.Context().Err() == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the log may show the kind %q as %d: %v\n", name, txn.HeaderOf(name), err)
	}
	return cmd.Context().Err()
}

// kindNames has the names of a log's kinds, and warns if the log does not tell them. The zero value has none.
type kindNames struct {
	cmd   *cobra.Command
	names *notation.Names
	all   map[waltz.Header]string // at the start; nil if the log has not answered
}

func newKindNames(cmd *cobra.Command, c *waltz.Client) *kindNames {
	k := &kindNames{cmd: cmd, names: notation.NewNames(c)}
	var err error
	k.all, err = k.names.Ask(cmd.Context())
	k.warn(err)
	return k
}

func (k *kindNames) warn(err error) {
	if err != nil && k.cmd.Context().Err() == nil {
		fmt.Fprintf(k.cmd.ErrOrStderr(), "warning: kinds are shown as numbers: %v\n", err)
	}
}

// of returns the name of a header, or "".
func (k *kindNames) of(h waltz.Header) string {
	if k.names == nil {
		return ""
	}
	name, err := k.names.Of(k.cmd.Context(), h)
	k.warn(err)
	return name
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
