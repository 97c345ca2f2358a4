package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

func newServiceFence() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fence NAME",
		Short: "Print which release of a service may decide, or roll that back",
		Long: `Print the number of a service's fence in each partition. Only instances with that
Options.Fence decide and run reactions. A release raises the fence itself.

With --to, move the fence to a number that it has had before. 0 admits the releases
without Options.Fence. Instances with that number become ready within a moment, and all
others are fenced, also when they restart. If the command fails, run it again.

With --without, admit the releases that lack an index, such as users.email, and fence
those that have it. The tables then no longer keep its entries. Stop the instances with
the index afterwards. To add it again, raise Options.Fence.

With --without expiring-keys, admit the instances without Options.RequestKeysFor. No
further key expires then. Releases of Waltz that lack that option still can't start.

The fence is in the log. The service's database only spares the command a search of it.`,
		Example: `  waltz service fence seats --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence seats --to 0 --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence shop --without users.email --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		Args: cobra.ExactArgs(1),
		RunE: runServiceFence,
	}
	dbFlags(cmd)
	logFlags(cmd)
	cmd.Flags().Int("to", 0, "move the fence to this number")
	cmd.Flags().StringSlice("without", nil, "take these indexes, or expiring-keys, out of the fence")
	return cmd
}

type fenceStatus struct {
	Service    string      `json:"service"`
	Partitions []fenceJSON `json:"partitions"`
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

func runServiceFence(cmd *cobra.Command, args []string) error {
	survey, err := findServices(cmd)
	if err != nil {
		return err
	}
	versions := survey.Of(args[0])
	if len(versions) == 0 {
		return noService(cmd, args[0])
	}
	out := fenceStatus{Service: args[0]}
	err = onLog(cmd, func(c *waltz.Client) error {
		all, err := readFences(cmd, c, versions)
		if err == nil && (cmd.Flags().Changed("to") || cmd.Flags().Changed("without")) {
			err = moveFences(cmd, c, all, versions)
		}
		for _, f := range all {
			out.Partitions = append(out.Partitions, f.toJSON())
		}
		return err
	})
	if err != nil {
		return err
	}
	if f, err := format(cmd); err != nil || f == "json" {
		return errors.Join(err, printObject(cmd, out))
	}
	return out.print(cmd.OutOrStdout())
}

// partitionFence has the records of a partition, up to a transaction.
type partitionFence struct {
	partition waltz.Partition
	history   *fence.History
	seen      waltz.ID
}

func (f *partitionFence) toJSON() fenceJSON {
	out := fenceJSON{Partition: f.partition, Fence: f.history.Current().Number, Highest: f.history.Highest()}
	for _, feature := range f.history.Current().Features {
		if feature == horizon.Feature {
			out.ExpiringKeys = true
		} else {
			out.Indexes = append(out.Indexes, fence.IndexName(feature))
		}
	}
	if n := len(f.history.Entries); n > 0 {
		out.Since = &f.history.Entries[n-1].ID
	}
	return out
}

// readFences reads the records from the version that is furthest, and the later ones from the log.
func readFences(cmd *cobra.Command, c *waltz.Client, versions []servicedb.Version) ([]*partitionFence, error) {
	applied := func(v servicedb.Version) (sum int64) {
		for _, m := range v.Marks {
			if m.LogID == c.LogID() {
				sum += int64(m.HighWaterMark) + 2 // an empty view of this log counts, too
			}
		}
		return sum
	}
	furthest := slices.MaxFunc(versions, func(a, b servicedb.Version) int { return cmp.Compare(applied(a), applied(b)) })
	if applied(furthest) == 0 {
		return nil, fmt.Errorf("the service %s of this database does not follow the log %s: name its log with --log", safeurl.Show(furthest.Service), c.LogID())
	}
	var all []*partitionFence
	err := viewdb.With(furthest.Place.Address, func(db viewdb.DB) error {
		for _, m := range furthest.Marks {
			ctx, cancel := withTimeout(cmd)
			history, err := (&fence.History{Service: furthest.Service}).Load(ctx, db.State(), c, m.Partition)
			cancel()
			if err != nil {
				return err
			}
			all = append(all, &partitionFence{m.Partition, history, m.HighWaterMark})
		}
		return nil
	})
	for i := 0; err == nil && i < len(all); i++ {
		err = all[i].catchUp(cmd, c)
	}
	return all, err
}

// catchUp reads the records up to the end of the partition.
func (f *partitionFence) catchUp(cmd *cobra.Command, c *waltz.Client) error {
	ctx, cancel := withTimeout(cmd)
	defer cancel()
	end, err := c.HighWaterMark(ctx, f.partition)
	if err != nil {
		return err
	}
	var at atomic.Int64
	at.Store(int64(f.seen))
	defer progress(cmd.Context(), cmd.ErrOrStderr(), func() string {
		return fmt.Sprintf("searching partition %d: at transaction %d of %d", f.partition, at.Load(), end)
	})()
	history, err := f.history.Scan(cmd.Context(), c, f.partition, f.seen, end, func(id waltz.ID) { at.Store(int64(id)) })
	if err != nil {
		return err
	}
	f.history = history
	f.seen = end
	return nil
}

func moveFences(cmd *cobra.Command, c *waltz.Client, all []*partitionFence, versions []servicedb.Version) error {
	without, _ := cmd.Flags().GetStringSlice("without")
	if err := checkIndexNames(without, all, versions); err != nil {
		return err
	}
	terms, err := wantedTerms(cmd, all)
	if err != nil {
		return err
	}
	terms = all[0].history.Without(terms, without)
	for _, f := range all {
		if err := f.move(cmd, c, terms); err != nil {
			return fmt.Errorf("move the fence in partition %d: %w; some partitions may have moved, so run the command again", f.partition, err)
		}
	}
	for i := 0; len(without) > 0 && i < len(versions); i++ {
		ctx, cancel := withTimeout(cmd)
		err := servicedb.RemoveIndexes(ctx, &versions[i], without)
		cancel()
		if err != nil {
			return fmt.Errorf("remove the indexes from version %d: %w; the fence has moved, so run the command again", versions[i].Version, err)
		}
	}
	return nil
}

// checkIndexNames returns an error for a name that neither the fence nor the tables have ever had.
func checkIndexNames(names []string, all []*partitionFence, versions []servicedb.Version) error {
	var had []string
	for _, v := range versions {
		had = append(had, v.Indexes...)
	}
	for _, f := range all {
		for _, e := range f.history.Entries {
			for _, feature := range e.Features {
				had = append(had, fence.IndexName(feature))
			}
		}
	}
	slices.Sort(had)
	for _, name := range names {
		if !slices.Contains(had, name) {
			return usagef("--without %s: the service has had no such index; it has had %q", safeurl.Show(name), slices.Compact(had))
		}
	}
	return nil
}

// wantedTerms returns the last terms with the number of --to. Without that flag, it returns the
// current terms.
func wantedTerms(cmd *cobra.Command, all []*partitionFence) (terms fence.Terms, _ error) {
	if !cmd.Flags().Changed("to") {
		terms = *all[0].history.Current()
		if slices.ContainsFunc(all, func(f *partitionFence) bool { return f.history.Current().Number != terms.Number }) {
			return terms, usagef("the partitions have different fences: choose one with --to")
		}
		return terms, nil
	}
	number, _ := cmd.Flags().GetInt("to")
	had := []int{0}
	for _, f := range all {
		for _, e := range f.history.Entries {
			had = append(had, e.Number)
			if e.Number == number {
				terms = e.Terms
			}
		}
	}
	slices.Sort(had)
	if had = slices.Compact(had); !slices.Contains(had, number) {
		return terms, usagef("--to %d: the fence has only been at %v; a release raises it with Options.Fence, when its tables have caught up", number, had)
	}
	return terms, nil
}

// move appends records until the partition has some terms.
func (f *partitionFence) move(cmd *cobra.Command, c *waltz.Client, to fence.Terms) error {
	for t := f.history.Current(); t.Number != to.Number || !slices.Equal(t.Features, to.Features); t = f.history.Current() {
		ctx, cancel := withTimeout(cmd)
		_, err := c.Append(ctx, f.partition, f.history.Next(to, f.seen))
		cancel()
		_, conflict := errors.AsType[*waltz.LockConflictError](err)
		_, stale := errors.AsType[*waltz.StaleError](err)
		if err != nil && !conflict && !stale {
			return err
		}
		if err := f.catchUp(cmd, c); err != nil {
			return err
		}
	}
	return nil
}

func (out *fenceStatus) print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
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
	return nil
}
