package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/resume"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz"
)

func TestResumeReleasesARestoredLogOnlyAfterItsConfirmation(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	f := startFeeder(t, p.serveLog(t.TempDir()), "feed")
	require.Equal(t, "nothing is held\n", f.log.says(t, f.db, 0, "resume"))
	f.add("kept")
	f.next("kept")
	f.awaitStatus(` 0 open`)
	former := f.db

	f = startFeeder(t, p.restore(backUpLog(t, f.log.Client)), "feed")
	require.Contains(t, f.log.says(t, former, 1, "resume", "--yes"), "nothing was changed")
	require.Contains(t, f.log.says(t, f.db, 1, "resume", "--yes", "--service", "other"), "no tables of the service other")
	f.add("again")
	listed := f.log.says(t, f.db, 1, "resume")

	require.Regexp(t, `(?s)reactions of shop: the log was restored.*shop/feed runs, with 1 open task.*--yes`, listed)
	require.Contains(t, listed, "shop/feed: "+reaction.ReceiverWarning)
	require.True(t, f.Stats().Reactions[0].AwaitsRelease)

	// A pause has its own reason, so it outlasts the release.
	f.log.says(t, f.db, 0, "reaction", "pause", "--reaction", "feed")
	require.Regexp(t, `"done":\[{"what":"reactions".*"still_held":\[{[^}]*paused feed`, f.log.says(t, f.db, 1, "resume", "--yes", "-o", "json"))
	f.log.says(t, f.db, 0, "reaction", "resume", "--reaction", "feed")
	f.next("again")
	require.Equal(t, "nothing is held\n", f.log.says(t, f.db, 0, "resume", "--yes"))
}

func TestResumeReleasesNothingAfterARefusalOfTheKeys(t *testing.T) {
	t.Parallel()
	p, log := restoredWithOpenTask(t)
	db := sqliteFile(t)
	s, _ := p.start(log, db, service.Options{Edition: 2})
	refusal := errors.New("the former log's instances are running")
	held := true
	var output strings.Builder
	command := resume.Command{
		DB: db, Service: "pay", Yes: true, Stdout: &output, Stderr: io.Discard, Complete: strings.Clone,
		Dial: func(ctx context.Context) (*waltz.Client, error) { return waltz.Dial(ctx, log.address, waltz.Options{}) },
		Limit: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, time.Minute)
		},
		Progress: func(context.Context, string) (func(string), func()) { return func(string) {}, func() {} },
		Keys: &resume.Keys{
			Waiting: func(context.Context) (bool, []string, error) { return held, []string{"ann"}, nil },
			Adopt: func(context.Context) error {
				held = refusal != nil
				return refusal
			},
		},
	}

	require.ErrorIs(t, command.Run(t.Context()), refusal)
	require.Contains(t, output.String(), `the keys of 1 person are destroyed for good, among them ["ann"]`)
	require.NoError(t, s.CatchUp(t.Context()))
	require.Contains(t, log.says(t, db, 1, "resume"), "the log was restored")

	refusal = nil
	require.NoError(t, command.Run(t.Context()))
	p.awaitCalls(2)
}

func TestResumeAssignsTheArchiveOfAFolderThatHasMoved(t *testing.T) {
	t.Parallel()
	old, moved := filepath.Join(t.TempDir(), "old"), filepath.Join(t.TempDir(), "moved")
	o := embedded.Options{Dir: old, Archive: t.TempDir(), Sharing: embedded.Shared}
	log, err := embedded.Open(t.Context(), o)
	require.NoError(t, err)
	commandSays(t, 0, "", "log", "append", "--log", "file://"+old, "hello")
	require.NoError(t, log.Close(t.Context()))
	require.NoError(t, os.Rename(old, moved))
	o.Dir = moved
	log, err = embedded.Open(t.Context(), o)
	require.NoError(t, err)
	defer log.Close(context.WithoutCancel(t.Context()))

	poll.Eventually(t, func() bool {
		stdout, _, code := runHere([]string{"resume", "--log", "file://" + moved})
		return code == 1 && strings.Contains(stdout, "assign the archive")
	}, time.Minute, 10*time.Millisecond)

	commandSays(t, 0, "done: assign the archive to this log\nnothing is held", "resume", "--log", "file://"+moved, "--yes")
}
