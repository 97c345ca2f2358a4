package deploy

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
)

// AmendFunctions changes the samples in the SQL transaction of a batch. change may be called twice, and
// reports whether it has changed anything.
func (m *Metadata) AmendFunctions(ctx context.Context, tx model.View, change func(*registry.Functions) bool) error {
	return m.amendNow(ctx, tx, func(p *registry.Passage) error {
		p.Changed = change(&p.Functions)
		return nil
	})
}
