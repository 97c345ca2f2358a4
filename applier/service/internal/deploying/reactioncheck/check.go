// Package reactioncheck compares the reactions of a release with those that the log has recorded. It only reads.
//
// No refusal depends on how many tasks are open. So all instances of a release get the same verdict, before and
// after its takeover.
//
// # A missing reaction
//
// A rollback lacks the reactions of later releases, and so does the serving release when it restarts beside a
// canary. Both must start. So a missing reaction is refused only with proof that the release is not from before it:
//
//   - The release has a reaction that has not begun, or has begun no earlier than the missing reaction.
//   - The release raises the fence, or has a kind that the tables have never known.
//   - The service has had the missing reaction since its first start.
//
// A release that the deploy metadata lists as having served is never refused for a missing reaction. That list
// can't replace the proofs, because a rebuild or a failover can lose the list.
package reactioncheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/calendar"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Declared is a reaction of the release.
type Declared struct {
	Name     string
	Header   waltz.Header // as in its claims
	Source   string       // as in its claims
	Delay    time.Duration
	Calendar *calendar.Calendar // nil unless it is a schedule
	Timers   *reactor.Timers    // nil unless it has timers in a column

	Subscription *reaction.Subscription // nil for other reactions

	MovedFrom string // the service in which it began, or ""
	Effect    bool
	FromNowOn bool // it does not continue an ignored reaction
	NewIndex  bool // it is a fan-out whose index the fence does not have yet
}

// Release is what the checks need to know about a release.
type Release struct {
	Reactions []Declared
	Ignored   map[waltz.Header]bool
	TakesOver bool     // it will raise the fence
	Rebuilds  bool     // the index is that of an earlier version
	NewKind   bool     // it has a kind that the tables of [Source.Index] have never known
	Original  []string // the reactions that every release of the service has had
	Served    bool     // it has served before
	// Dropped reports whether the last release that has served ignores a reaction, too.
	Dropped  func(name string) bool
	KindName func(waltz.Header) string // may return ""

	Found *findings.List
}

// CheckFit refuses the reactions that can't continue their lanes in a partition.
func (r *Release) CheckFit(ctx context.Context, in *Recorded) error {
	for _, d := range r.Reactions {
		if err := r.checkMove(ctx, in, &d); err != nil {
			return err
		}
		if !in.has(d.Name) {
			continue
		}
		claim, err := in.claim(ctx, d.Name)
		var misfit error
		if err == nil {
			misfit = claim.Fits(d.Name, d.Header, d.Source)
		}
		if err == nil && misfit == nil {
			_, err = in.schedule(ctx, &d)
		}
		switch {
		case errors.Is(err, reaction.ErrForeign):
			r.Found.Refuse(findings.Reaction, d.Name, err)
		case err != nil:
			return err
		case misfit != nil:
			r.Found.Refuse(findings.Reaction, d.Name, misfit)
		}
	}
	return nil
}

// CheckNames finds the reactions that are missing or renamed.
func (r *Release) CheckNames(ctx context.Context, in *Recorded) error {
	for _, name := range r.undeclared(in) {
		check := r.checkMissing
		if r.ignores(name) {
			check = r.checkRenamed
		}
		if err := check(ctx, in, name); err != nil && !errors.Is(err, reaction.ErrForeign) {
			return err
		}
	}
	return nil
}

func (r *Release) ignores(name string) bool { return r.Ignored[txn.HeaderOf(name)] }

// undeclared returns the recorded reactions that the release does not run.
func (r *Release) undeclared(in *Recorded) []string {
	return slices.DeleteFunc(in.names(), func(name string) bool {
		return slices.ContainsFunc(r.Reactions, func(d Declared) bool { return d.Name == name })
	})
}

func (r *Release) checkMissing(ctx context.Context, in *Recorded, name string) error {
	earlier, err := r.mayPrecede(ctx, in, name)
	if err != nil {
		return err
	}
	if earlier {
		r.Found.Add(findings.Warning, findings.Reaction, name, Missing(name))
	} else {
		r.Found.Refuse(findings.Reaction, name, errors.New(Missing(name)))
	}
	return nil
}

// Missing returns the message about a reaction that a release lacks.
func Missing(name string) string {
	return fmt.Sprintf("the service has the reaction %s, and this release lacks it, so its tasks wait for a release that has it: "+
		"in a new release, declare the reaction under that name; or, to drop it with its open tasks, add service.Ignore(%[1]q)", name)
}

// mayPrecede reports whether the release may be from before a reaction. See the package comment.
func (r *Release) mayPrecede(ctx context.Context, in *Recorded, name string) (bool, error) {
	if r.Served {
		return true, nil
	}
	if r.TakesOver || slices.Contains(r.Original, name) {
		return false, nil
	}
	if _, isLater := in.later[in.lane(name)]; r.NewKind && !isLater { // older tables may not know the kinds of an earlier release
		return false, nil
	}
	for _, d := range r.Reactions {
		if !in.has(d.Name) {
			return false, nil
		}
		own, err := in.claim(ctx, d.Name)
		if err != nil {
			return false, err
		}
		missing, err := in.claim(ctx, name)
		beganHere := in.adopted[name] == "" // otherwise its start does not say when the service got it
		if err != nil || beganHere && own.Start >= missing.Start {
			return false, err
		}
	}
	return true, nil
}

// checkRenamed finds the new reactions that could have continued an ignored reaction.
func (r *Release) checkRenamed(ctx context.Context, in *Recorded, ignored string) error {
	for _, d := range r.Reactions {
		if in.has(d.Name) || d.FromNowOn || in.moves(&d) {
			continue
		}
		claim, err := in.claim(ctx, ignored)
		if err != nil {
			return err
		}
		if claim.MadeBy(in.Service, in.lane(ignored)) && d.mayContinue(claim) {
			r.Found.Refuse(findings.Reaction, d.Name, fmt.Errorf("the new reaction %s has the causes of %s, which Ignore drops: renaming a reaction loses its open tasks, "+
				"and can do its work twice. Keep the name %[2]s, also with another function, index or schedule, and remove the Ignore; or, if %[1]s is not to continue that work, add .FromNowOn() to it",
				d.Name, ignored))
		}
	}
	return nil
}
