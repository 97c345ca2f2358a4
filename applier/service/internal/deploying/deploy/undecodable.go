package deploy

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// undecodable implements registry.Start.Undecodable.
func (p *past) undecodable(ctx context.Context, h waltz.Header) (*registry.Undecodable, error) {
	signature := model.NewSignature(p.options.Service, p.options.Version)
	k := p.options.Program.ByHeader[h]
	s := p.searchFor(question{header: h, decoding: true})
	err := p.resume(ctx, s, h, func(c *waltz.Committed) (found bool, _ error) {
		own := signature.Own(c)
		if !own && s.undecodable != nil {
			return false, nil
		}
		reason := k.CheckDecoding(c, own)
		if reason == nil {
			return false, nil
		}
		// It has failed before, so this program is not the cause.
		if failed, err := p.hasFailed(ctx, c, own); err != nil || failed {
			return false, err
		}
		s.undecodable = &registry.Undecodable{Err: fmt.Errorf("transaction %d of partition %d: %w", c.ID, c.Partition, reason), Own: own}
		return own, nil
	})
	return s.undecodable, err
}

// hasFailed reports whether a transaction is a dead letter. One of the service itself must also be discarded.
func (p *past) hasFailed(ctx context.Context, c *waltz.Committed, own bool) (bool, error) {
	view := viewstate.Service(p.options.Service)
	if own {
		return p.state.Discarded(ctx, view, c.Partition, c.ID)
	}
	next, err := p.state.NextLetter(ctx, view, c.Partition, c.ID)
	return next == c.ID, err
}
