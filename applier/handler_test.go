package applier

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// If only decoding failed, a policy could turn each transaction of the kind into a dead letter.
func TestAHandlerIsRefusedForATagWithANewMeaning(t *testing.T) {
	type priced struct {
		Price int `json:"price€"`
	}
	kind := waltz.NewKind[priced]("priced")

	for _, h := range []Handler[any]{
		On(kind, func(context.Context, any, waltz.Record[priced]) error { return nil }),
		OnBatch(kind, func(context.Context, any, []waltz.Record[priced]) error { return nil }),
	} {
		require.ErrorContains(t, checkHandlers(Options{}.Policy, []handler{h.handler}), `kind "priced": the field Price`)
	}
}
