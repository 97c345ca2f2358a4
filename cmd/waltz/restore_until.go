package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// The values of --until that are not times.
const (
	untilComplete = "complete"
	untilEnd      = "end"
)

// untilFlags is what --until and --clock ask for. The zero value means that there is no --until.
type untilFlags struct {
	name        string        // untilComplete, untilEnd, or "" for a time
	time        txn.Timestamp // 0 unless it is a time
	backupClock bool          // the time is by the backup's clock, and not by the log's
}

func parseUntil(cmd *cobra.Command) (u untilFlags, err error) {
	text := cmd.Flag("until").Value.String()
	if text == untilComplete || text == untilEnd {
		u.name = text
	} else if cmd.Flag("until").Changed {
		// A duration would mean another time when the command is started again.
		t, err := time.Parse(time.RFC3339Nano, text)
		if err != nil || t.Unix() <= 0 {
			return u, usagef(`--until %q: want a time after 1970 with its zone, as in 2026-01-31T12:00:00Z, or "complete", or "end"`, text)
		}
		u.time = txn.TimestampOf(t)
	}
	clock := cmd.Flag("clock").Value.String()
	u.backupClock = clock == "backup"
	switch {
	case clock != "log" && !u.backupClock:
		return u, usagef(`--clock %q: want "log" or "backup"`, clock)
	case u.backupClock && u.time == 0:
		return u, usagef("--clock backup needs a time in --until")
	}
	return u, nil
}

// restorePlan says what is restored of a backup.
type restorePlan struct {
	restore.Options
	complete backupTime     // the log will have all that was acknowledged before it
	choices  restoreChoices // empty if the partitions of the backup end at the same moment
}

// planRestore decides where each partition is cut, and warns of what that loses. It refuses to cut
// a log with follow-ups at different moments, unless --until end asks for that.
func planRestore(cmd *cobra.Command, b *backup.Reader, u untilFlags) (restorePlan, error) {
	warnOfClocks(cmd, &b.State)
	plan := restorePlan{Options: restore.Options{Backup: b, Cut: b.Last()}, complete: completeUntil(&b.State)}
	var err error
	switch {
	case u.backupClock:
		err = plan.cutByBackupClock(cmd.Context(), u.time)
	case u.name == untilComplete:
		err = plan.cutAtComplete(cmd)
	case u.time != 0:
		err = plan.cutAtTime(cmd, u)
	default:
		err = plan.checkMoments(cmd, u)
	}
	return plan, err
}

func (p *restorePlan) cutByBackupClock(ctx context.Context, t txn.Timestamp) error {
	then, err := p.Backup.AsOf(ctx, t)
	if errors.Is(err, backup.ErrIncomplete) {
		return errors.New("the backup has no recovery point up to the time of --until: choose a later time, or omit --clock")
	}
	if err != nil {
		return err
	}
	p.complete = completeUntil(&then.State)
	p.Cut, err = then.CompleteCut(ctx)
	return err
}

func (p *restorePlan) cutAtComplete(cmd *cobra.Command) (err error) {
	p.Cut, err = p.Backup.CompleteCut(cmd.Context())
	if errors.Is(err, backup.ErrIncomplete) {
		return fmt.Errorf("%w, because its first copy has not finished: --until end restores what it has", err)
	}
	if err != nil || slices.Equal(p.Cut, p.Backup.Last()) {
		return err
	}
	warnf(cmd, "--until complete loses %s that the backup has; --until end keeps all", lostOf(p.Backup, p.Cut).describe("transaction"))
	p.choices, _, err = findChoices(cmd.Context(), p.Backup, p.Cut)
	return unlessDamage(err) // it is after the cut
}

func (p *restorePlan) cutAtTime(cmd *cobra.Command, u untilFlags) (err error) {
	b := p.Backup
	p.Until = u.time
	if p.Cut, err = b.TimeCut(cmd.Context(), u.time); err != nil {
		return err
	}
	early, err := b.ConfirmedBefore(cmd.Context(), p.Cut, txn.TimestampOf(u.time.Time().Add(-backup.ClockSlack)))
	if unlessDamage(err) != nil { // damage is after the cut
		return err
	}
	if early {
		warnf(cmd, "the log will lack transactions that the backup had before --until, because their times are later: a clock was wrong. If it was a server's, restore with --clock backup")
	}
	switch complete := b.Complete(); {
	case u.time <= complete && !b.Exceeds(p.Cut):
		p.complete = backupTime{new(u.time.Time())}
		return nil
	case u.time > complete && complete != 0:
		warnf(cmd, "the backup is complete only until %s, so the log may lack transactions from before --until", p.complete)
	}
	return p.checkMoments(cmd, u)
}

// checkMoments warns or refuses if the plan's cut has more than the backup's consistent one.
func (p *restorePlan) checkMoments(cmd *cobra.Command, u untilFlags) error {
	ctx := cmd.Context()
	b := p.Backup
	consistent, err := b.CompleteCut(ctx)
	if errors.Is(err, backup.ErrIncomplete) {
		warnf(cmd, "the first copy of this backup has not finished, so any partition may lack transactions")
		consistent = slices.Repeat([]txn.ID{txn.None}, b.Partitions)
	} else if err != nil {
		return err
	}
	if b.Partitions == 1 || backup.AtMost(p.Cut, consistent) {
		return nil
	}
	var excess restore.Excess
	if p.choices, excess, err = findChoices(ctx, b, consistent); err != nil {
		return err
	}
	const different = "the partitions of the backup end at different moments"
	followUps := false
	if u.name != untilEnd {
		stop := progress(ctx, cmd.ErrOrStderr(), func() string { return "looking for follow-ups in the backup" })
		followUps, err = restore.HasFollowUps(ctx, b, excess)
		stop()
	}
	has := "has follow-ups"
	switch {
	case errors.Is(err, restore.ErrSearchTooLong):
		has = "has reactions, which may be follow-ups"
	case err != nil:
		return err
	case !followUps:
		warnf(cmd, "%s, and so will those of the log. The choices are:%s", different, p.choices.explain())
		return nil
	}
	if f, _ := format(cmd); f == "json" {
		if err := printObject(cmd, map[string]restoreChoices{"choices": p.choices}); err != nil {
			return err
		}
	}
	return usagef("%s, and the log %s. Nothing was written. Choose one:%s", different, has, p.choices.explain())
}

// unlessDamage returns nil for the error of a damaged backup, and any other error unchanged.
func unlessDamage(err error) error {
	if isBackupDamage(err) {
		return nil
	}
	return err
}

// restoreChoice says what one value of --until does.
type restoreChoice struct {
	Until          string       `json:"until"`
	Cuts           []txn.ID     `json:"cuts"`
	Lost           perPartition `json:"lost"`                   // in the backup, but not restored
	BeyondComplete perPartition `json:"beyond_complete"`        // restored, but earlier ones may be missing
	Orphans        perPartition `json:"outcomes_without_cause"` // those of them that follow-ups have put
}

type restoreChoices []restoreChoice

// findChoices returns the choices for a backup that has more than its consistent cut.
func findChoices(ctx context.Context, b *backup.Reader, consistent []txn.ID) (restoreChoices, restore.Excess, error) {
	excess, err := restore.FindExcess(ctx, b, consistent, b.Last())
	if err != nil {
		return nil, excess, err
	}
	var all restoreChoices
	none := make(perPartition, b.Partitions)
	if b.Complete() != 0 {
		all = append(all, restoreChoice{untilComplete, consistent, excess.Transactions, none, none})
	}
	return append(all, restoreChoice{untilEnd, b.Last(), none, excess.Transactions, excess.Orphans}), excess, nil
}

// explain returns a line for each choice.
func (all restoreChoices) explain() string {
	var text strings.Builder
	for _, c := range all {
		fmt.Fprintf(&text, "\n  --until %-9s ", c.Until)
		if c.Until == untilComplete {
			fmt.Fprintf(&text, "is consistent across partitions, and loses %s", c.Lost.describe("transaction"))
			continue
		}
		fmt.Fprintf(&text, "loses nothing of the backup, but keeps %s that may lack earlier ones in other partitions", c.BeyondComplete.describe("transaction"))
		if slices.Max(c.Orphans) > 0 {
			fmt.Fprintf(&text, ", including %s whose cause is lost", c.Orphans.describe("follow-up"))
		}
	}
	return text.String()
}

func (all restoreChoices) String() string {
	var lines []string
	for _, c := range all {
		lines = append(lines, fmt.Sprintf("%s: lost %v, beyond_complete %v, outcomes_without_cause %v", c.Until, c.Lost, c.BeyondComplete, c.Orphans))
	}
	return cmp.Or(strings.Join(lines, "\n\t"), "none")
}

func (all restoreChoices) MarshalJSON() ([]byte, error) {
	return json.Marshal(append([]restoreChoice{}, all...)) // never null
}

// perPartition has a count for each partition.
type perPartition []int64

// lostOf counts the transactions that a backup has above a cut.
func lostOf(b *backup.Reader, cut []txn.ID) perPartition {
	lost := make(perPartition, len(cut))
	for p, last := range b.Last() {
		lost[p] = int64(max(0, last-cut[p]))
	}
	return lost
}

// describe returns the sum and its parts, as in "2 transactions (2 in partition 0)".
func (counts perPartition) describe(thing string) string {
	var sum int
	var parts []string
	for p, n := range counts {
		if n > 0 {
			sum += int(n)
			parts = append(parts, fmt.Sprintf("%d in partition %d", n, p))
		}
	}
	return fmt.Sprintf("%s (%s)", counted(sum, thing), strings.Join(parts, ", "))
}
