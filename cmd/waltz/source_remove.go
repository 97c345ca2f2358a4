package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

func newSourceRemove() *command {
	cmd := newCommand(runSourceRemove, &cobra.Command{
		Use:   "remove FILE|FOLDER...",
		Short: "Remove the replication slot and the publication from a source",
		Long: `Remove the replication slot and the publication from a source, which then keeps no WAL for
them. Stop the capturer first. The views of all sinks that share the capture stay as they
are. If a capturer starts again, it creates both and copies the tables again.

The log and the tables in the target remain. The command says where they are.`,
		Example: "  waltz source remove reports.yaml",
		Args:    cobra.MinimumNArgs(1),
	})
	sourceFlags(cmd)
	return cmd
}

type sourceRemoveResult struct {
	captureID
	Name     string           `json:"name"` // of slot and publication
	Removed  pgsource.Removed `json:"removed"`
	Standbys []string         `json:"standbys,omitempty"` // from which the slot was removed, too
	Strays   []pgsource.Stray `json:"strays,omitempty"`   // that remain
	Remains  []remainder      `json:"remains"`
}

// remainder is a place that may still have rows of the source.
type remainder struct {
	Kind    string `json:"kind"` // log or target
	Address string `json:"address"`
	Advice  string `json:"advice"`
}

func runSourceRemove(ctx context.Context, cmd *invocation, args []string) error {
	captures, err := loadCaptures(cmd, args)
	if err != nil {
		return err
	}
	var results []sourceRemoveResult
	var failed []error
	for _, c := range captures {
		r := sourceRemoveResult{captureID: c.id(), Name: c.source.ObjectName(), Remains: c.remainders()}
		err := c.ask(ctx, cmd, func(ctx context.Context, conn *pgsource.Conn) (err error) {
			if r.Removed, err = conn.Remove(ctx); err == nil {
				r.Standbys = conn.RemoveStrays(ctx)
			}
			return err
		})
		if err != nil {
			failed = append(failed, fmt.Errorf("capture %s: %w", c.name, err))
		}
		if err == nil || r.Removed != (pgsource.Removed{}) {
			r.Strays = c.source.Strays(ctx)
			results = append(results, r)
		}
		if slices.ContainsFunc(r.Strays, func(s pgsource.Stray) bool { return !s.Unknown && !s.Synced }) {
			failed = append(failed, fmt.Errorf("capture %s: another host still has the slot", c.name))
		}
	}
	printed := printCaptures(cmd, results, func(r sourceRemoveResult) error { return r.print(cmd) })
	return errors.Join(append(failed, printed)...)
}

// remainders returns the logs and targets of a capture's sinks.
func (c *sourceCapture) remainders() []remainder {
	all := []remainder{}
	add := func(kind, address, advice string) {
		r := remainder{Kind: kind, Address: safeurl.Show(address), Advice: advice}
		if address != "" && !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	for _, s := range c.sinks {
		advice := "its retention decides how long it keeps the captured rows"
		if u, err := url.Parse(s.Log()); err == nil && u.Scheme == "file" {
			advice = "delete the folder " + u.Path + " if nothing else uses it"
		}
		add("log", s.Log(), advice)
		add("target", s.DB(), "it has the tables and views of the sink "+s.Name()+": see waltz sink drop --help")
	}
	return all
}

func (r sourceRemoveResult) print(cmd *invocation) error {
	var removed []string
	if r.Removed.Slot {
		removed = append(removed, "the slot")
	}
	if r.Removed.Publication {
		removed = append(removed, "the publication")
	}
	text := fmt.Sprintf("%s has no slot and no publication %s.\n", r.Source, r.Name)
	if len(removed) > 0 {
		text = fmt.Sprintf("Removed %s %s from %s.\n", strings.Join(removed, " and "), r.Name, r.Source)
	}
	for _, host := range r.Standbys {
		text += fmt.Sprintf("Removed the slot from the standby %s.\n", host)
	}
	for _, stray := range r.Strays {
		text += "warning: " + stray.Text(r.Name) + "\n"
	}
	for _, left := range r.Remains {
		text += fmt.Sprintf("The %s %s remains; %s.\n", left.Kind, left.Address, left.Advice)
	}
	_, err := fmt.Fprint(cmd.stdout, text)
	return err
}
