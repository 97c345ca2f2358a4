package personal

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

func TestTheErrorsOfReactionsLackOpenedValues(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	t.Cleanup(func() { output.Close() })
	o.Logger = slog.New(slog.NewTextHandler(output, nil))
	refuse := func(name string, _ error) error {
		return service.Invalid(fmt.Errorf("550 %s, %s, %s and ?to=%s", name, strings.ReplaceAll(name, "é", `\u00e9`), strings.ToUpper(name), url.QueryEscape(name)))
	}
	s, stop := start(t, o, append(events(),
		service.Effect("effect", func(ctx context.Context, _ string, u user) (any, error) {
			return nil, refuse(OfEffect(ctx).Open(ctx, u.Name))
		}),
		service.Effect("panic", func(ctx context.Context, _ string, u user) (any, error) {
			panic(refuse(OfEffect(ctx).Open(ctx, u.Name)))
		}).With(service.ReactionOptions{Attempts: 1}),
		service.Then("follow-up", 0, func(d *service.Decision, u user) error {
			return refuse(Of(d).Open(d.Context(), u.Name))
		}),
		service.Subscribe("subscription", func(ctx context.Context, batch []service.Message) error {
			return refuse(OfEffect(ctx).Open(ctx, batch[0].Event.(user).Name))
		}, user{}))...)
	db, _, err := service.OpenDB(o.Database)
	require.NoError(t, err)
	defer db.Close()

	join(t, s, "adé@example.com")

	var stored [][]string
	eventually(t, func() bool {
		stored, err = sqltable.Strings(t.Context(), sqltable.Standard(db), 1, "SELECT error FROM waltz_reaction_errors")
		return err == nil && len(stored) == 4
	})
	stop()
	const want = `550 [personal data], [personal data], [personal data] and ?to=[personal data]`
	for _, row := range stored {
		require.Contains(t, row[0], want)
	}
	printed, err := os.ReadFile(output.Name())
	require.NoError(t, err)
	require.Contains(t, string(printed), want)
	require.NotContains(t, strings.ToLower(string(printed)), "example.com")
}
