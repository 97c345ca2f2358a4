package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func newSinkWait() *command {
	cmd := newCommand(runSinkWait, &cobra.Command{
		Use:   "wait FILE PARTITION:ID...",
		Short: "Wait until the readers of a sink see a transaction",
		Long: `Wait until the active version of a sink has applied some transactions, so that a query
after it sees them. It asks only the database. The sink may be running elsewhere, or
start later.

The command fails when the time is over. It fails at once if an error has stopped the
sink, or if one of the transactions has become a dead letter. If the sink lacks other
transactions, it succeeds and says so.`,
		Example: "  waltz sink wait balances.yaml 0:4711 --timeout 10s",
		Args:    cobra.MinimumNArgs(2),
	})
	sinkFlags(cmd, false)
	cmd.Flags().DurationVar(&cmd.timeout, "timeout", time.Minute, "how long to wait; 0 means no limit")
	return cmd
}

type sinkWaited struct {
	Sink        string         `json:"sink"`
	Version     int            `json:"version"`
	LogID       string         `json:"log_id"`
	Marks       []*waltz.ID    `json:"marks"` // null for a partition that the sink does not apply
	DeadLetters int            `json:"dead_letters"`
	State       viewread.State `json:"state"`
	Reason      string         `json:"reason,omitempty"`
}

func runSinkWait(ctx context.Context, cmd *invocation, args []string) error {
	if cmd.timeout < 0 {
		return usagef("--timeout must not be negative")
	}
	s, err := loadSink(cmd, args[0])
	if err != nil {
		return err
	}
	var positions []viewread.Position
	for _, arg := range args[1:] {
		more, err := viewread.ParsePositions(arg)
		if err != nil {
			return usagef("%w", err)
		}
		positions = append(positions, more...)
	}
	status, err := awaitSink(ctx, cmd.stderr, s, positions, cmd.timeout)
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, sinkWaited{s.Name(), status.Version, status.LogID, status.Marks, status.DeadLetters, status.State, status.Reason})
	}
	for _, at := range positions {
		fmt.Fprintf(cmd.stdout, "readers see %s\n", at)
	}
	if status.State != viewread.Complete {
		fmt.Fprintf(cmd.stderr, "sink %s is %s: %s\n", s.Name(), status.State, status.Reason)
	}
	return nil
}

// awaitSink returns when the active version of a sink has the effects of some transactions.
func awaitSink(ctx context.Context, stderr io.Writer, s *sinks.Sink, positions []viewread.Position, timeout time.Duration) (_ viewread.Status, err error) {
	if s.DB() == "" {
		return viewread.Status{}, sinks.ErrNoDatabase
	}
	r, err := viewread.Open(viewread.OfSink(s), viewread.Options{})
	if err != nil {
		return viewread.Status{}, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	waiting := ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	began := time.Now()
	defer progress(waiting, stderr, func() string {
		return fmt.Sprintf("waiting for sink %s: %s", s.Name(), time.Since(began).Truncate(time.Second))
	})()
	status, err := waitUnlessStopped(waiting, r, s, positions)
	if errors.Is(err, viewread.ErrBehind) && ctx.Err() == nil {
		return status, fmt.Errorf("after %s, %s; waltz sink status says more", timeout, err.Error())
	}
	if err != nil {
		return status, err
	}
	letters, err := r.Letters(ctx, positions...)
	if err == nil && len(letters) > 0 {
		err = fmt.Errorf("sink %s has passed transaction %s without applying it: it is a dead letter, waits behind one, or was discarded; waltz dead list --discarded shows why", s.Name(), letters[0])
	}
	return status, err
}

// waitUnlessStopped is [viewread.Reader.Wait]. A captured sink can also stop for a reason that its marks don't show.
func waitUnlessStopped(ctx context.Context, r *viewread.Reader, s *sinks.Sink, positions []viewread.Position) (viewread.Status, error) {
	for s.Captured() {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		status, err := r.Wait(brief, positions...)
		cancel()
		if !errors.Is(err, viewread.ErrBehind) || ctx.Err() != nil {
			return status, err
		}
		if sinkExists(s) != nil {
			continue
		}
		if capture, _, err := s.StoredCaptureStatus(ctx); err == nil && capture.State == sinks.CaptureStopped { // Wait tells of the database's errors
			return status, fmt.Errorf("sink %s has stopped: %s", s.Name(), capture.Problem)
		}
	}
	return r.Wait(ctx, positions...)
}
