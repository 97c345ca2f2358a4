package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/text/bytesize"
)

func newSourceStatus() *command {
	cmd := newCommand(runSourceStatus, &cobra.Command{
		Use:   "status FILE|FOLDER...",
		Short: "Show the replication slot, the WAL that it holds, and the lag",
		Long: `Show the replication slot, the WAL that it holds, and the lag. The lag is the WAL whose
changes the capturer has not confirmed yet. waltz sink status shows how far the views are.

The exit code is 0 only if each slot exists, is valid, and is being read. A slot that
nobody reads holds more and more WAL. The findings of waltz status follow, such as a
stream that stands still. They change the exit code only with --check.`,
		Example: "  waltz source status reports.yaml",
		Args:    cobra.MinimumNArgs(1),
	})
	sourceFlags(cmd)
	detailFlags(cmd)
	skipFlag(cmd)
	return cmd
}

type sourceStatusResult struct {
	captureID
	State   string           `json:"state"`
	Problem string           `json:"problem,omitempty"`
	Slot    pgsource.Slot    `json:"slot"`
	Strays  []pgsource.Stray `json:"strays,omitempty"`
}

func runSourceStatus(ctx context.Context, cmd *invocation, args []string) error {
	captures, err := loadCaptures(cmd, args)
	if err != nil {
		return err
	}
	subject := statusSubject{parts: []string{health.PartCapture}}
	for _, c := range captures {
		subject.sources = append(subject.sources, sinkSource(cmd, c.sinks[0], c.files[0]))
	}
	return withVerdict(ctx, cmd, subject, func(ctx context.Context, verdict func() health.Verdict) error {
		return showSlots(ctx, cmd, captures, verdict()) // one after the other, so that one free connection is enough
	})
}

func showSlots(ctx context.Context, cmd *invocation, captures []*sourceCapture, verdict health.Verdict) error {
	var results []sourceStatusResult
	var failed []error
	for _, c := range captures {
		r := sourceStatusResult{captureID: c.id()}
		err := c.ask(ctx, cmd, func(ctx context.Context, conn *pgsource.Conn) (err error) {
			r.Slot, err = conn.Slot(ctx)
			return err
		})
		if err != nil {
			failed = append(failed, fmt.Errorf("capture %s: %w", c.name, err))
			continue
		}
		if r.State, r.Problem = health.JudgeSlot(r.Slot); r.Problem != "" {
			failed = append(failed, fmt.Errorf("the slot %s %s", c.source.ObjectName(), r.Problem))
		}
		r.Strays = c.source.Strays(ctx)
		results = append(results, r)
	}
	if cmd.wantsJSON() && len(results) > 0 {
		return errors.Join(append(failed, printObject(cmd, map[string]any{"captures": results, "verdict": verdict}))...)
	}
	printed := printCaptures(cmd, results, func(r sourceStatusResult) error { return r.print(cmd) })
	return errors.Join(append(failed, printed)...)
}

func (r sourceStatusResult) print(cmd *invocation) error {
	s := r.Slot
	w := newTable(cmd.stdout)
	fmt.Fprintf(w, "capture\t%s\nsource\t%s\nslot\t%s\nstate\t%s\n", r.Capture, r.Source, s.Name, r.State)
	if s.Active {
		fmt.Fprintf(w, "reader\tprocess %d %s\n", s.PID, s.Client)
	}
	if s.Exists && !s.Lost {
		fmt.Fprintf(w, "position\t%s\nlag\t%s\nwal_held\t%s\n", s.Confirmed, bytesize.Show(s.LagBytes), bytesize.Show(s.HeldBytes))
		left := "no limit: set max_slot_wal_keep_size to protect the source's disk"
		if s.SafeBytes != nil {
			left = bytesize.Show(max(*s.SafeBytes, 0)) + " until the slot is lost"
		}
		fmt.Fprintf(w, "wal_left\t%s\n", left)
	}
	for _, stray := range r.Strays {
		fmt.Fprintf(w, "warning\t%s\n", stray.Text(s.Name))
	}
	fmt.Fprintln(w)
	return w.Flush()
}
