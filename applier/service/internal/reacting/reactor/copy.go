package reactor

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// copyGuard keeps tasks from running in a copy of the log's database.
type copyGuard struct {
	r       *Reactor
	keeper  *identity.Keeper // nil unless the log is in PostgreSQL
	witness identity.Witness
	earlier int // the client's losses from before the reactor
	warning throttle
}

func newCopyGuard(r *Reactor) *copyGuard {
	losses, _ := r.Log.Losses()
	g := &copyGuard{r: r, keeper: identity.Of(r.Log), earlier: len(losses)}
	g.witness = identity.Witness{Policy: identity.Hold, Intact: g.intact, Notify: g.notify}
	return g
}

// admit returns an error unless an attempt may begin. A pause alone could come too late, because the
// database can be replaced at any time.
func (g *copyGuard) admit(ctx context.Context) error {
	if g.keeper == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, max(g.r.Lease/2, time.Second)) // later, the lane may have another owner
	defer cancel()
	switch v, err := g.keeper.Check(ctx, g.witness); {
	case err != nil:
		return Trouble(err)
	case v.Unconfirmed():
		return ErrPaused
	}
	return nil
}

// intact reports whether the log has lost nothing. An earlier loss is recorded, and has a hold of its own.
func (g *copyGuard) intact(ctx context.Context) bool {
	for _, p := range g.r.partitions {
		if _, err := g.r.Log.HighWaterMark(ctx, p.number); err != nil { // it compares the log with what the client has seen
			return false
		}
	}

	losses, _ := g.r.Log.Losses()
	return len(losses) == g.earlier
}

func (g *copyGuard) notify(v identity.Verdict) {
	r := g.r
	if !v.Unconfirmed() && r.pause.has(byCopy) {
		r.Logger.Info("the database is production now")
		g.warning.last.Store(0)
	}
	r.pause.set(byCopy, v.Unconfirmed())

	if v.Unconfirmed() && g.warning.due() {
		r.Logger.Error("the database may be a copy, so no effect, timer or follow-up runs. "+identity.Advice+" the command", "reason", v.Doubt, "command", reaction.ResumeCommand)
	}
}
