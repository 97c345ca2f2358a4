package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/waltz"
)

type serviceFenceFlags struct {
	servicedb.Move
	to          int
	replaceLost int
}

// fenceApplyWait is how long a move waits for a running instance to apply the last transactions.
const fenceApplyWait = 10 * time.Second

func newServiceFence() *command {
	var flags serviceFenceFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "fence NAME",
		Short: "Print which release of a service may decide, or roll that back",
		Long: `Print the number of a service's fence in each partition. Only instances with that
Options.Fence decide and run reactions. A release raises the fence itself.

With --back, undo the last takeover. Then start the previous release, and stop the fenced
one. Each move prints the command that undoes it.

A move is checked first. If the admitted release could not serve, as after the first value
in a column that it lacks, the command names the reason and ends with exit code 1. Keep
an instance of the serving release running during the move, so that the tables get its
last transactions.

With --to, move the fence to a number that it has had before. 0 admits the releases
without Options.Fence. Instances with that number become ready within a moment, and all
others are fenced, also when they restart. If the command fails, run it again.

With --without, admit the releases that lack an index, such as users.email, and fence
those that have it. The tables then no longer keep its entries. Stop the instances with
the index afterwards. --with is the inverse: restarted instances fill the index again.

With --without expiring-keys, admit the instances without Options.RequestKeysFor. No
further key expires then. Releases of Waltz that lack that option still can't start.

With --replace-lost, repair a service that can't start because records of its fence were
lost with the log's archive. Give the Options.Fence of the release that served last.

The fence is in the log. The service's database knows the releases that have served.`,
		Example: `  waltz service fence seats --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence seats --back --dry-run --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence seats --to 0 --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence shop --without users.email --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		Args: cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	logFlags(cmd)
	cmd.Flags().IntVar(&flags.to, "to", 0, "move the fence to this number")
	cmd.Flags().StringSliceVar(&flags.Without, "without", nil, "take these indexes, or expiring-keys, out of the fence")
	cmd.Flags().StringSliceVar(&flags.With, "with", nil, "put these indexes, or expiring-keys, back into the fence")
	cmd.Flags().BoolVar(&flags.Back, "back", false, "admit the release that served before the last takeover")
	cmd.Flags().BoolVar(&flags.DryRun, "dry-run", false, "check the move, and change nothing")
	cmd.Flags().BoolVar(&flags.Force, "force", false, "move the fence even if no known release can serve afterwards")
	cmd.Flags().IntVar(&flags.replaceLost, "replace-lost", 0, "replace records that were lost with the archive, for the release with this Options.Fence")
	return cmd
}

type fenceStatus struct {
	Service    string         `json:"service"`
	Partitions []fenceJSON    `json:"partitions"`
	Move       *fenceMoveJSON `json:"move,omitempty"`

	undo string // with the addresses
}

type fenceMoveJSON struct {
	DryRun   bool     `json:"dry_run"`
	Fence    *int     `json:"fence,omitempty"`    // of the admitted release
	Features []string `json:"features,omitempty"` // its indexes, and expiring-keys
	Undo     []string `json:"undo,omitempty"`     // the words of a command, without addresses
	Warnings []string `json:"warnings,omitempty"`
	Refused  []string `json:"refused,omitempty"` // the obstacles
}

type fenceJSON struct {
	Partition waltz.Partition `json:"partition"`
	Fence     int             `json:"fence"`
	Highest   int             `json:"highest"`           // that it has ever had
	Since     *waltz.ID       `json:"since"`             // the transaction that has set it; null if none has
	Indexes   []string        `json:"indexes,omitempty"` // whose locks an instance must take
	// ExpiringKeys says that an instance must have Options.RequestKeysFor.
	ExpiringKeys bool `json:"expiring_keys,omitempty"`
}

func (flags *serviceFenceFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	if cmd.given("to") {
		flags.To = &flags.to
	}
	targeted := cmd.given("to") || cmd.given("with") || cmd.given("without")
	moves := targeted || flags.Back
	cmd.readsLog = flags.DryRun || !moves && !cmd.given("replace-lost")
	switch {
	case moves && cmd.given("replace-lost"):
		return usage.Errorf("--replace-lost is no move: run it first, and move the fence afterwards")
	case targeted && flags.Back:
		return usage.Errorf("--back chooses the release itself: leave out --to, --with and --without")
	case !moves && (flags.DryRun || flags.Force):
		return usage.Errorf("--dry-run and --force need a move: add --back, --to, --with or --without")
	}
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return err
	}
	versions := survey.Of(args[0])
	if len(versions) == 0 {
		return noService(cmd, args[0])
	}
	out := fenceStatus{Service: args[0]}
	var outcome *servicedb.Outcome
	err = onLog(ctx, cmd, func(c *waltz.Client) error {
		show, stop := statusLine(ctx, cmd.stderr, "")
		defer stop()
		current := servicedb.Fence{Log: c, Versions: versions, Limit: cmd.withTimeout, Status: show, ApplyWait: fenceApplyWait}
		var err error
		if cmd.given("replace-lost") {
			err = current.ReplaceLost(ctx, flags.replaceLost)
		} else {
			err = current.Read(ctx)
		}
		if err == nil && moves {
			outcome, err = current.Move(ctx, flags.Move)
		}
		for _, p := range current.Partitions {
			out.Partitions = append(out.Partitions, toFenceJSON(p))
		}
		return err
	})
	if refused, is := errors.AsType[*servicedb.RefusedError](err); is && cmd.wantsJSON() {
		out.Move = &fenceMoveJSON{DryRun: flags.DryRun, Refused: refused.Obstacles}
		return errors.Join(err, printObject(cmd, out))
	}
	if err != nil {
		return err
	}
	if moves {
		out.addMove(cmd, outcome, flags.DryRun)
	}
	return printResult(cmd, out, out.print)
}

func (out *fenceStatus) addMove(cmd *invocation, o *servicedb.Outcome, dryRun bool) {
	out.Move = &fenceMoveJSON{DryRun: dryRun, Fence: &o.Terms.Number, Features: xslices.Map(o.Terms.Features, fence.IndexName), Warnings: o.Warnings}
	if !cmd.wantsJSON() {
		warn(cmd, o.Warnings...)
	}
	if o.Undo != nil {
		out.Move.Undo = o.Undo.Command(out.Service)
		addresses := shell.AddressFlag("db", cmd.db) + shell.AddressFlag("log", cmd.log) + sameTLS(cmd)
		out.undo = strings.Join(xslices.Map(out.Move.Undo, shell.Quote), " ") + addresses
	}
}

func toFenceJSON(f *servicedb.PartitionFence) fenceJSON {
	out := fenceJSON{Partition: f.Partition, Fence: f.History.Current().Number, Highest: f.History.Highest()}
	for _, feature := range f.History.Current().Features {
		if feature == horizon.Feature {
			out.ExpiringKeys = true
		} else {
			out.Indexes = append(out.Indexes, fence.IndexName(feature))
		}
	}
	if n := len(f.History.Entries); n > 0 {
		out.Since = &f.History.Entries[n-1].ID
	}
	return out
}

func (out *fenceStatus) print(to io.Writer) error {
	w := newTable(to)
	fmt.Fprintln(w, "PARTITION\tFENCE\tHIGHEST\tSINCE TRANSACTION")
	for _, p := range out.Partitions {
		since := "-"
		if p.Since != nil {
			since = fmt.Sprint(int64(*p.Since))
		}
		fmt.Fprintf(w, "%d\t%d\t%d\t%s\n", p.Partition, p.Fence, p.Highest, since)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	var indexes []string
	for _, p := range out.Partitions {
		indexes = append(indexes, p.Indexes...)
	}
	slices.Sort(indexes)
	if len(indexes) > 0 {
		fmt.Fprintf(to, "\nInstances must have the indexes %s.\n", strings.Join(slices.Compact(indexes), ", "))
	}
	if slices.ContainsFunc(out.Partitions, func(p fenceJSON) bool { return p.ExpiringKeys }) {
		fmt.Fprintln(to, "\nInstances must have Options.RequestKeysFor.")
	}
	if out.Move != nil {
		out.printMove(to)
	}
	return nil
}

func (out *fenceStatus) printMove(to io.Writer) {
	admitted := "the release with " + strings.Join(append([]string{fmt.Sprint("Fence ", *out.Move.Fence)}, out.Move.Features...), ", ")
	switch {
	case out.undo == "":
		fmt.Fprintf(to, "\nThe fence admits %s already.\n", admitted)
	case out.Move.DryRun:
		fmt.Fprintf(to, "\nNothing was changed. The move would admit %s. To undo it then:\n  %s\n", admitted, out.undo)
	default:
		fmt.Fprintf(to, "\nThe fence now admits %s. Start its instances, and stop the others. To undo the move:\n  %s\n", admitted, out.undo)
	}
}
