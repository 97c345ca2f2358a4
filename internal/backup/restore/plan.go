package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/usage"
)

// The names of the cuts that are not times.
const (
	UntilComplete = "complete" // the latest state that is consistent across partitions
	UntilEnd      = "end"      // all that the backup has
)

// Until says where the partitions are cut. The zero value means [UntilComplete], or the end of a log with one partition,
// which is consistent wherever it ends.
type Until struct {
	Name        string        // UntilComplete, UntilEnd, or "" for a time
	Time        txn.Timestamp // 0 unless the cut is at a time
	BackupClock bool          // the time is by the backup's clock, and not by the log's
}

// Request is what an operator wants restored.
type Request struct {
	From       string   // the address of the backup
	Earlier    []string // the new addresses of earlier backups that have moved
	Until      Until
	AcceptLoss bool // end each damaged partition before its first lost transaction
	AllowHoles bool // keep what follows lost transactions, too; it overrides AcceptLoss
	Adopt      bool // leave the packed transactions in the backups

	Open   func(address string) (objectstore.Store, error) // required
	Status func(line string)                               // is told of each long step; required
}

// Plan says what is restored of a backup. Add the new log's place to its options, and pass them to [Run].
type Plan struct {
	Options
	Complete txn.Timestamp // the log will have all that was acknowledged before this time; 0 if unknown
	Choices  Choices       // empty if the partitions of the backup end at the same moment
	Warnings []string

	request   Request
	ends      []txn.ID // where planHoles ends the partitions, or nil
	shortened bool     // AcceptLoss has ended a partition early
}

// NewPlan opens the backups, and decides where each partition is cut. It writes nothing. It refuses to cut
// a log with follow-ups at different moments, unless [UntilEnd] asks for that.
// After an error, the plan has the warnings and choices that were found so far.
func NewPlan(ctx context.Context, r Request) (*Plan, error) {
	r.AcceptLoss = r.AcceptLoss && !r.AllowHoles
	p := &Plan{request: r}
	if err := p.openBackups(ctx); err != nil {
		return p, err
	}
	if err := p.planHoles(ctx); err != nil {
		return p, err
	}
	p.Warnings = append(p.Warnings, p.Backup.ClockWarnings(time.Now())...)
	p.Cut = p.Backup.Last()
	p.Complete = p.Backup.Complete()
	if err := p.chooseCut(ctx, r.Until); err != nil {
		return p, err
	}
	p.cutAtLoss()
	if r.AcceptLoss {
		if err := p.cutAtEarlierDamage(ctx); err != nil {
			return p, err
		}
	}
	if err := p.findVoids(ctx); err != nil || !p.shortened {
		return p, err
	}
	return p, p.warnOfNeedlessLoss(ctx)
}

func (p *Plan) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *Plan) chooseCut(ctx context.Context, u Until) error {
	switch {
	case u.BackupClock:
		return p.cutByBackupClock(ctx, u.Time)
	case u.Name == UntilComplete, u == Until{} && p.Backup.Partitions > 1:
		return p.cutAtComplete(ctx)
	case u.Time != 0:
		return p.cutAtTime(ctx, u)
	}
	return p.checkMoments(ctx, u)
}

func (p *Plan) cutByBackupClock(ctx context.Context, t txn.Timestamp) error {
	then, err := p.Backup.AsOf(ctx, t)
	if errors.Is(err, backup.ErrIncomplete) {
		return errors.New("the backup has no recovery point up to the time of --until: choose a later time, or omit --clock")
	}
	if err != nil {
		return err
	}
	p.Complete = then.Complete()
	p.Cut, err = then.CompleteCut(ctx)
	return err
}

func (p *Plan) cutAtComplete(ctx context.Context) (err error) {
	p.Cut, err = p.Backup.CompleteCut(ctx)
	if errors.Is(err, backup.ErrIncomplete) {
		return fmt.Errorf("%w, because its first copy has not finished: --until end restores what it has", err)
	}
	if err != nil || slices.Equal(p.Cut, p.Backup.Last()) {
		return err
	}
	p.warnf("--until complete loses %s that the backup has; --until end keeps all", Lost(p.Backup, p.Cut).describe("transaction"))
	p.Choices, err = findChoices(ctx, p.Backup, p.Cut)
	return unlessDamage(err) // it is after the cut
}

func (p *Plan) cutAtTime(ctx context.Context, u Until) (err error) {
	b := p.Backup
	p.Until = u.Time
	if p.Cut, err = b.TimeCut(ctx, u.Time); err != nil {
		return err
	}
	early, err := b.ConfirmedBefore(ctx, p.Cut, txn.TimestampOf(u.Time.Time().Add(-backup.ClockSlack)))
	if unlessDamage(err) != nil { // damage is after the cut
		return err
	}
	if early {
		p.warnf("the log will lack transactions that the backup had before --until, because their times are later: a clock was wrong. If it was a server's, restore with --clock backup")
	}
	switch complete := b.Complete(); {
	case u.Time <= complete && !b.Exceeds(p.Cut):
		p.Complete = u.Time
		return nil
	case u.Time > complete && complete != 0:
		p.warnf("the backup is complete only until %s, so the log may lack transactions from before --until", complete.Time().Format(time.RFC3339Nano))
	}
	return p.checkMoments(ctx, u)
}

// checkMoments refuses a cut that has more than the backup's consistent one, unless the operator has chosen the end.
func (p *Plan) checkMoments(ctx context.Context, u Until) error {
	b := p.Backup
	consistent, err := b.CompleteCut(ctx)
	if errors.Is(err, backup.ErrIncomplete) {
		p.warnf("the first copy of this backup has not finished, so any partition may lack transactions")
		consistent = slices.Repeat([]txn.ID{txn.None}, b.Partitions)
	} else if err != nil {
		return err
	}
	if b.Partitions == 1 || backup.AtMost(p.Cut, consistent) {
		return nil
	}
	if p.Choices, err = findChoices(ctx, b, consistent); err != nil {
		return err
	}
	const different = "the partitions of the backup end at different moments"
	if u.Name != UntilEnd {
		return usage.Errorf("%s, and --until is after the last moment that they all have. Nothing was written. Choose one:%s", different, p.Choices.explain())
	}
	p.warnf("%s, and so will those of the log. The choices are:%s", different, p.Choices.explain())
	return nil
}

// unlessDamage returns nil for the error of a damaged backup, and any other error unchanged.
func unlessDamage(err error) error {
	if isDamage(err) {
		return nil
	}
	return err
}
