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

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/resume"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// resumeCommand returns a confirmed command.
func resumeCommand(log, db string, output io.Writer) resume.Command {
	asGuest := waltz.Options{Schemes: []waltz.Scheme{pglog.NewScheme(pglog.Options{Guest: true})}}
	return resume.Command{
		DB: db, Yes: true, Stdout: output, Stderr: io.Discard, Complete: strings.Clone,
		Dial:     func(ctx context.Context) (*waltz.Client, error) { return waltz.Dial(ctx, log, asGuest) },
		Limit:    (&invocation{timeout: time.Minute}).withTimeout,
		Progress: func(context.Context, string) (func(string), func()) { return func(string) {}, func() {} },
	}
}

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
	commandSays(t, 1, "reactions of shop: not known without", "resume", "--log", f.log.address, "--yes")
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

func TestResumeAcceptsTheDatabaseOfAViewWithHandlers(t *testing.T) {
	t.Parallel()
	p, log := restoredWithOpenTask(t)
	ofView, ofService := sqliteFile(t), sqliteFile(t)
	require.NoError(t, sqldb.Exec(t.Context(), ofView, "CREATE TABLE other (id int)"))
	require.Contains(t, log.says(t, ofView, 1, "resume", "--yes"), "no tables of a service or of a view")
	v, err := onSQLite(t, ofView, applier.FromClient(log.Client), applier.Options{Name: "notes"}, nil)
	require.NoError(t, err)
	require.NoError(t, v.Close())
	s, _ := p.start(log, ofService, service.Options{})
	require.NoError(t, s.CatchUp(t.Context()))

	require.Contains(t, log.says(t, ofView, 0, "resume", "--yes"), "run resume with the database of each: pay")

	require.Contains(t, log.says(t, ofService, 0, "resume", "--yes"), "done: release the reactions of pay")
	p.awaitCalls(2)
}

func TestResumeReleasesNothingAfterARefusalOfTheKeys(t *testing.T) {
	t.Parallel()
	p, log := restoredWithOpenTask(t)
	db := sqliteFile(t)
	s, _ := p.start(log, db, service.Options{})
	refusal := errors.New("the former log's instances are running")
	held := true
	var output strings.Builder
	command := resumeCommand(log.address, db, &output)
	command.Service = "pay"
	command.Keys = &resume.Keys{
		Waiting: func(context.Context) (bool, []string, error) { return held, []string{"ann"}, nil },
		Adopt: func(context.Context) error {
			held = refusal != nil
			return refusal
		},
	}

	require.ErrorIs(t, command.Run(t.Context()), refusal)
	require.Contains(t, output.String(), `erasures destroy the keys of 1 person for good: ["ann"]`)
	require.Contains(t, output.String(), "erase everybody on your own list again")
	require.NoError(t, s.CatchUp(t.Context()))
	require.Contains(t, log.says(t, db, 1, "resume"), "the log was restored")

	refusal = nil
	require.NoError(t, command.Run(t.Context()))
	p.awaitCalls(2)
}

func TestResumeReleasesNothingUntilTheProgramHasAdoptedItsKeys(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	keys := databaseAt(sqliteFile(t))
	start := func(log payoutLog, db string, hold bool) (s *service.Service, stop func()) {
		o := service.Options{HoldReactions: hold, KeysDatabase: keys, KeysSecret: strings.Repeat("11", 32)}
		events := append(p.declare(log, db, &o), personal.Keys())
		return p.run(o, events...)
	}
	log := p.serveLog(t.TempDir())
	s, stop := start(log, sqliteFile(t), true)
	p.ask(s, "invoice 1", 1)
	stop()
	log = p.restore(backUpLog(t, log.Client))
	db := sqliteFile(t)
	start(log, db, false)
	poll.Eventually(t, func() bool { return strings.Contains(log.says(t, db, 1, "resume"), "keys of pay:") }, time.Minute, 50*time.Millisecond)

	output := log.says(t, db, 1, "resume", "--yes")

	require.NotContains(t, output, "done:")
	require.Contains(t, output, "personal.Adopt")
	require.Contains(t, log.says(t, db, 1, "resume"), "the log was restored")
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

	commandSays(t, 1, "assign the archive", "resume", "--log", "file://"+moved)
	commandSays(t, 0, "done: assign the archive to this log\nnothing is held", "resume", "--log", "file://"+moved, "--yes")
}

func TestResumeFailsWhileNoInstanceHasTriedTheArchive(t *testing.T) {
	l := newDatabaseLog(t)
	l.says(0, "", "log append --create --log $PG hello")
	l.says(0, "", "cluster retention --log $PG --archive $DIR/archive")
	var output strings.Builder
	command := resumeCommand(l.address, "", &output)
	command.NoticeMax = time.Millisecond

	require.ErrorContains(t, command.Run(t.Context()), "stays held")
	require.Contains(t, output.String(), "archive: no running instance")
}
