package personal

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestErasedValueSettlesNoBatch(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	join(t, s, "ada")
	join(t, s, "bob")
	put(t, s, left{"ada"})
	require.NoError(t, s.CatchUp(t.Context()))
	stop()

	for step, err := range service.History(t.Context(), o, service.HistoryQuery{Table: "users", Key: []string{"bob"}}, events()...) {
		require.NoError(t, err)
		text, _ := json.Marshal(step)
		require.NotContains(t, string(text), "name of", "a history opens no value")
	}

	names := make(chan string, 2)
	feed := service.Subscribe("feed", func(ctx context.Context, batch []service.Message) error {
		for _, m := range batch {
			name, err := OfEffect(ctx).Open(ctx, m.Event.(user).Name)
			if handled := errors.Is(err, ErrErased) && service.AttemptOf(ctx).Number > 2; err != nil && !handled {
				return err
			}
			names <- name
		}
		return nil
	}, user{}).FromBeginning().With(service.ReactionOptions{BackoffMax: time.Millisecond})

	start(t, o, append(events(), feed)...)
	eventually(t, func() bool { return len(names) == 2 })
	require.ElementsMatch(t, []string{"", "name of bob"}, []string{<-names, <-names})
}
