package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// kindArgument reads a value of a flag: the name of a kind, or a number. For a number, name is "".
func kindArgument(text string) (_ waltz.Header, name string, _ error) {
	h, name, err := notation.Kind(text)
	if err != nil {
		return 0, "", usagef("--kind %v", err)
	}
	return h, name, nil
}

// kindFilter chooses transactions by their kinds. The zero value chooses all.
type kindFilter struct {
	headers []waltz.Header
	names   []string // of those that were not given as numbers
}

type kindFlags struct {
	kind []string
}

// addKindFilterFlag adds a --kind that takes a list.
func (flags *kindFlags) addKindFilterFlag(cmd *command) {
	cmd.Flags().StringSliceVar(&flags.kind, "kind", nil, "only transactions of these kinds: names, or headers as numbers (default: all)")
}

// newKindFilter reads a --kind that takes a list.
func (flags *kindFlags) newKindFilter(cmd *invocation) (k kindFilter, _ error) {
	texts := flags.kind
	if len(texts) == 0 && cmd.given("kind") {
		texts = []string{""} // an unset variable in a script must not choose everything
	}
	for _, text := range texts {
		h, name, err := kindArgument(text)
		if err != nil {
			return k, err
		}
		k.headers = append(k.headers, h)
		if name != "" {
			k.names = append(k.names, name)
		}
	}
	return k, nil
}

func (k kindFilter) chooses(tx *waltz.Committed) bool {
	return len(k.headers) == 0 || slices.Contains(k.headers, tx.Header)
}

// only returns a function that calls take with the chosen transactions.
func (k kindFilter) only(take func(waltz.Committed) error) func(waltz.Committed) error {
	return func(tx waltz.Committed) error {
		if !k.chooses(&tx) {
			return nil
		}
		return take(tx)
	}
}

// withKind calls appendIt, and then tells the log the name of the kind, unless that is "" or the transaction
// was refused: a log keeps a name forever. If the log does not take the name, that is only a warning.
func withKind(ctx context.Context, cmd *invocation, c *waltz.Client, name string, appendIt func() error) error {
	if name == "" {
		return appendIt()
	}
	names := notation.NewNames(c)
	if err := names.Check(ctx, name); err != nil {
		return err
	}
	err := appendIt()
	if _, unknown := errors.AsType[*waltz.UnknownError](err); err != nil && !unknown {
		return err
	}
	if err := names.Declare(ctx, name); err != nil && ctx.Err() == nil {
		warnf(cmd, "the log may show the kind %q as %d: %v", name, txn.HeaderOf(name), err)
	}
	return err
}

// kindNames has the names of a log's kinds, and warns if the log does not tell them. The zero value has none.
type kindNames struct {
	ctx   context.Context // of the command
	cmd   *invocation
	names *notation.Names
	all   map[waltz.Header]string // at the start; nil if the log has not answered
}

// newKindNames asks the log for its names. It warns of wanted names that nobody has declared, because they may
// be mistyped.
func newKindNames(ctx context.Context, cmd *invocation, c *waltz.Client, wanted ...string) *kindNames {
	k := &kindNames{ctx: ctx, cmd: cmd, names: notation.NewNames(c)}
	var err error
	k.all, err = k.names.Ask(ctx)
	k.warn(err)

	known := slices.Sorted(maps.Values(k.all))
	for _, name := range wanted {
		if k.all != nil && !slices.Contains(known, name) {
			warnf(cmd, "nobody has declared a kind %q in this log%s", name, mistake.Suggestion(name, known))
		}
	}
	return k
}

func (k *kindNames) warn(err error) {
	if err != nil && k.ctx.Err() == nil {
		warnf(k.cmd, "kinds are shown as numbers: %v", err)
	}
}

// of returns the name of a transaction's kind, or "".
func (k *kindNames) of(tx *waltz.Committed) string {
	if k.names == nil {
		return ""
	}
	name, err := k.names.Of(k.ctx, tx)
	k.warn(err)
	return name
}

// voids returns the void transactions of a partition, from an ID on. A record may lie anywhere after its transaction,
// so this searches the rest of the partition, unless the log has never had one.
func (k *kindNames) voids(c *waltz.Client, p waltz.Partition, first waltz.ID) (void.Set, error) {
	if k.all != nil && k.names.Lacks(k.ctx, void.Kind) {
		return nil, nil
	}

	_, stop := statusLine(k.ctx, k.cmd.stderr, "searching for void transactions")
	limited, cancel := k.cmd.withTimeout(k.ctx)
	defer cancel()
	found, err := void.From(limited, c, p, first)
	stop()
	if err != nil && limited.Err() != nil {
		return nil, fmt.Errorf("it is not known which transactions are void: give a longer --timeout: %w", err)
	}
	return found, err
}
