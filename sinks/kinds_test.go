package sinks

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const misspelling = "kind=boked"

func readingKind(t *testing.T, kind string) *Sink {
	const text = "sink: s\nsource: { kinds: { %s: { Seat: text } } }\nviews: [{ table: t, key: { seat: d.Seat }, count: n }]"
	s, err := Parse("s.yaml", fmt.Appendf(nil, text, kind), Options{DB: "sqlite://" + t.TempDir() + "/s.db"})
	require.NoError(t, err)
	return s
}

func TestABuildWarnsOfAKindThatTheLogDoesNotName(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1).Client()
	warnings := func(kind string) string {
		var output strings.Builder
		logger := slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelWarn}))
		_, err := readingKind(t, kind).Build(t.Context(), log, BuildOptions{Applier: applier.Options{Logger: logger}})
		require.NoError(t, err)
		return output.String()
	}

	require.NoError(t, log.DeclareKinds(t.Context(), "waltz.own"))
	require.Empty(t, warnings("boked"), "the writers of this log declare no names")

	require.NoError(t, log.DeclareKinds(t.Context(), "booked"))
	require.Contains(t, warnings("boked"), misspelling)
	require.Contains(t, warnings("refunded"), "kind=refunded")
	require.NotContains(t, warnings("rebooked"), "did you mean", "a rare kind resembles another one")
	require.Empty(t, warnings("booked"))
	require.Empty(t, warnings("7"))
}

// cancelAt ends a context when a line has a text.
type cancelAt struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelAt) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.cancel()
	}
	return len(line), nil
}

func TestARunningSinkWarnsOfAMisspelledKind(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 1).Client()
	require.NoError(t, log.DeclareKinds(t.Context(), "booked"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	logger := slog.New(slog.NewTextHandler(cancelAt{misspelling, cancel}, nil))

	_ = readingKind(t, "boked").Run(ctx, applier.FromClient(log), applier.Options{Logger: logger}, nil) // it may be cut off while it opens

	require.ErrorIs(t, ctx.Err(), context.Canceled)
}
