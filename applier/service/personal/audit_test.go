package personal

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

func TestAnAuditNamesWhoWasErasedOutsideTheLog(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o)
	join(t, s, "ann")
	bob := parse(join(t, s, "bob"))
	cy := parse(join(t, s, "cy"))
	join(t, s, "dee")
	put(t, s, left{"ann"})
	awaitMarks(t, s)
	inKeys(t, o, "UPDATE waltz_personal_keys SET content = 'erased' WHERE name = 'person."+bob.person+"'",
		"DELETE FROM waltz_personal_keys WHERE name = 'person."+cy.person+"'")
	subjects := func(people []MissingKey) []string {
		return xslices.Map(people, func(k MissingKey) string { return k.Subject })
	}

	found, err := Audit(t.Context(), o, events()...)
	require.NoError(t, err)
	require.Equal(t, []string{"bob"}, subjects(found.Destroyed))
	require.Equal(t, []string{"cy"}, subjects(found.Missing))

	put(t, s, left{"bob"})
	found, err = Audit(t.Context(), o, events()...)
	require.NoError(t, err)
	require.Empty(t, found.Destroyed)
}

func TestAnAuditMissesNobodyWhomTheLogErases(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o)
	loadDump := dumpKeys(t, o)
	join(t, s, "ann")
	put(t, s, left{"ann"})
	stop()
	loadDump()

	found, err := Audit(t.Context(), o, events()...)

	require.NoError(t, err)
	require.Empty(t, found.Missing)
}

func TestAnAuditDoesNotJudgeTheErasuresOfAnotherBuild(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o, withPauses(byPausing())...)
	join(t, s, "ann")
	put(t, s, paused{"ann"})
	awaitMarks(t, s)

	found, err := Audit(t.Context(), o, withPauses()...)

	require.NoError(t, err)
	require.Empty(t, found.Destroyed)
	require.Contains(t, fmt.Sprint(found), `the kind "paused"`)
}

func TestAnErasureThatFindsNoKeyIsLogged(t *testing.T) {
	t.Parallel()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer output.Close()
	o, _ := newSite(t, "sqlite")
	o.Logger = slog.New(slog.NewTextHandler(output, nil))
	s, stop := start(t, o)
	join(t, s, "ann")

	for _, id := range []string{"ann", "ann", "user:annabel"} {
		put(t, s, left{id})
		awaitMarks(t, s)
	}
	stop()

	text, err := os.ReadFile(output.Name())
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(text), "an erasure has found no key"))
	require.NotContains(t, string(text), "annabel")
}

func TestAPlanWithoutTheSecretSaysThatItMissesAnEditedFunction(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o)
	join(t, s, "ann")
	const unchecked = "unchecked: whether a function in personal.ErasedBy was edited"
	require.NotContains(t, planned(t, o, events()...), unchecked)

	o.KeysSecret = ""

	require.Contains(t, planned(t, o, events()...), unchecked)
}

func TestAFailedProposalDoesNotWaitForObjections(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	_, stop := start(t, o)
	stop()
	inKeys(t, o, "CREATE TRIGGER refuse BEFORE INSERT ON waltz_personal_keys BEGIN SELECT raise(ABORT, 'refused'); END")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()

	err := inspect(ctx, o, events(), func(f *follower) error {
		f.checkEvery = time.Hour
		_, err := f.propose(ctx, rotationRow, "?")
		return err
	})

	require.ErrorContains(t, err, "refused")
	require.NoError(t, ctx.Err())
}
