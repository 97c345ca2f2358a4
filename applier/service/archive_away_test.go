package service_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// archivedSite is a site whose log has a retention. Each instance opens the log, so only one may run.
type archivedSite struct {
	site
	archive string
}

func newArchivedSite(t *testing.T) archivedSite {
	testrun.Long(t)
	t.Parallel()
	s := archivedSite{site: onSQLite(t, 1), archive: filepath.Join(t.TempDir(), "archive")}
	s.Log = "file://" + t.TempDir() + "?retention=1MiB&archive=" + s.archive
	s.ReactionLease = time.Hour // no claim follows the trimming
	s.Schemes = []waltz.Scheme{embedded.Scheme}
	return s
}

// trim trims all that is committed.
func (s archivedSite) trim(r *running) {
	ctx := s.t.Context()
	end, err := r.Log().HighWaterMark(ctx, 0)
	require.NoError(s.t, err)
	for range 40 {
		r.put(order{Item: strings.Repeat("x", 64<<10)})
	}
	soon(s.t, "the log is trimmed", func() bool {
		b, err := r.Log().Bounds(ctx, 0)
		return err == nil && b.LocalStart > end
	})
	index, err := r.Log().ImportIndex(ctx, 0, nil)
	require.NoError(s.t, err)
	require.Greater(s.t, importindex.Decode(index).Next, end, "what is trimmed is indexed")
	require.Zero(s.t, importindex.Decode(index).Complete)
}

func (s archivedSite) trimAndRemove(r *running) (putBack func()) {
	s.trim(r)
	return s.removeArchive(r)
}

// removeArchive stops the instance, and takes the archive away. The database is left without copies, as by release 0.4.0.
func (s archivedSite) removeArchive(r *running) (putBack func()) {
	require.NoError(s.t, r.stop())
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, "DELETE FROM waltz_service_copies"))
	require.NoError(s.t, os.Rename(s.archive, s.archive+".away"))
	return func() { require.NoError(s.t, os.Rename(s.archive+".away", s.archive)) }
}

func (r *running) tryPutWithin(d time.Duration, value any) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	defer cancel()
	_, err := r.Decide(ctx, "", func(d *service.Decision) error { return d.Put(value) })
	return err
}

func TestAReactionWaitsAloneForTheArchive(t *testing.T) {
	s := newArchivedSite(t)
	var post postOffice
	events := withLibrary(post.effect(), nothing[order]("ordered"))
	r := s.start(events...)
	r.put(order{})
	retry := reaction.Record{Step: reaction.Retry, Service: s.Name, Reaction: "announce", Range: &reaction.Range{}}
	lane := reaction.Lane{Service: s.Name, Reaction: "announce"}
	_, err := r.Log().Append(t.Context(), 0, waltz.Transaction{Header: reaction.Header, Key: lane.AskKey(time.Now()), Data: retry.Data(), Unseen: r.Status()[0].HighWaterMark + 1})
	require.NoError(t, err)
	s.trim(r)
	require.NoError(t, r.stop())

	// A new reaction begins only after a check that needs the archive.
	thanked := make(chan string, 1)
	thank := service.Effect("thank", func(_ context.Context, _ string, l lent) (any, error) {
		thanked <- l.Book
		return nil, nil
	})
	events = append(events, thank)
	r = s.start(events...)
	r.put(order{})
	putBack := s.removeArchive(r)

	r = s.start(events...)
	require.NoError(t, r.tryPutWithin(10*time.Second, lent{"a"}))
	soon(t, "the instance is ready", func() bool { return r.Check(t.Context()) == nil })
	soon(t, "the other reaction runs", func() bool { return len(thanked) == 1 })
	soon(t, "the wait is logged", func() bool { return strings.Contains(r.logged(), "archive, which has its last claim") })
	require.Empty(t, post.calls())

	putBack()
	soon(t, "the reaction runs", func() bool { return post.calls()["a"] == 1 })
	require.NoError(t, r.stop())
}

func TestAChangedReactionIsRefusedWhenTheArchiveIsBack(t *testing.T) {
	s := newArchivedSite(t)
	var post postOffice
	r := s.start(withLibrary(post.effect(), nothing[order]("ordered"))...)
	r.put(order{})
	putBack := s.trimAndRemove(r)

	changed := service.Effect("announce", func(context.Context, string, returned) (any, error) { return nil, nil })
	r = s.start(withLibrary(changed, nothing[order]("ordered"))...)
	require.NoError(t, r.tryPutWithin(10*time.Second, order{}))
	putBack()
	require.ErrorContains(t, r.ends(), "has had another kind as its cause")
}

func TestAnInstanceThatNeedsTheArchiveSaysSo(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, purpose := range []string{"read the records of its fence", "read the locks of a dead letter", "catch up"} {
		t.Run(purpose, func(t *testing.T) {
			s := newArchivedSite(t)
			if purpose == "read the records of its fence" {
				s.Fence = 1
			}
			events := withLibrary(nothing[order]("ordered"))
			r := s.start(events...)
			r.put(order{})
			if purpose == "read the locks of a dead letter" {
				tx := waltz.Transaction{Header: txn.HeaderOf("returned"), Data: []byte(`{"Book":"never lent"}`)}
				_, err := r.Log().Append(t.Context(), 0, tx)
				require.NoError(t, err)
				soon(t, "a dead letter", func() bool { return r.Status()[0].Open == 1 })
			}
			putBack := s.trimAndRemove(r)
			if purpose == "catch up" {
				s.site = s.emptied()
			}

			r = s.start(events...)
			soon(t, "the readiness names the archive", func() bool {
				err := r.Check(t.Context())
				return err == nil || strings.Contains(err.Error(), "archive")
			})
			require.ErrorContains(t, r.Check(t.Context()), purpose)
			soon(t, "the wait is logged", func() bool { return strings.Contains(r.logged(), "only the log's archive has") })
			if purpose != "read the locks of a dead letter" { // only decisions that read a row wait for those
				err := r.tryPutWithin(50*time.Millisecond, order{})
				require.ErrorContains(t, err, "only the log's archive has")
				require.Equal(t, service.CodeUnavailable, r.CodeOf(err))
			}

			putBack()
			soon(t, "the instance is ready", func() bool { return r.Check(t.Context()) == nil })
			r.put(lent{"a"})
		})
	}
}

func TestCurrentTablesNeedNoArchive(t *testing.T) {
	s := newArchivedSite(t)
	s.Fence = 1
	s.RequestKeysFor = time.Hour
	var post postOffice
	events := withLibrary(post.effect(), nothing[order]("ordered"))
	r := s.start(events...)
	r.put(order{})
	_, err := r.Log().Append(t.Context(), 0, waltz.Transaction{Header: txn.HeaderOf("returned"), Data: []byte(`{"Book":"never lent"}`)})
	require.NoError(t, err)
	s.trim(r)
	require.NoError(t, r.stop())

	// With this lease, a claim follows the trimming. During the appends, such a claim could be anywhere
	// among them, and would need no successor.
	s.ReactionLease = 2 * time.Second
	r = s.start(events...)
	soon(t, "a new claim has replaced the first one", func() bool {
		const claims = "SELECT content ->> 'id' > 40 FROM waltz_service_copies WHERE content LIKE '%claim:%:announce:%'"
		return strings.Join(s.sql(claims), ",") == "1"
	})
	require.NoError(t, r.stop())
	require.NoError(t, os.RemoveAll(s.archive))

	r = s.start(events...)
	soon(t, "the instance is ready", func() bool { return r.Check(t.Context()) == nil })
	r.put(lent{"a"})
	soon(t, "the reaction runs", func() bool { return post.calls()["a"] == 1 })
}

func TestLostRecordsAreReplaced(t *testing.T) {
	s := newArchivedSite(t)
	ctx := t.Context()
	s.Fence = 2
	s.RequestKeysFor = time.Hour
	events := withLibrary(nothing[order]("ordered"))
	r := s.start(events...)
	r.put(order{})
	record := func(key string, record reaction.Record) {
		record.Service = s.Name
		tx := waltz.Transaction{Header: reaction.Header, Key: key, Data: record.Data(), Unseen: r.Status()[0].HighWaterMark + 1}
		_, err := r.Log().Append(ctx, 0, tx)
		require.NoError(t, err)
	}
	record(reaction.Lane{Service: s.Name, Reaction: "announce"}.AskKey(time.Now()), reaction.Record{Step: reaction.Retry, Reaction: "announce", Range: &reaction.Range{}})
	s.trim(r)
	restored := &reaction.Claim{Header: txn.HeaderOf("lent"), Log: "the ancestor"}
	record(reaction.Lane{Service: s.Name, Reaction: "fine"}.ClaimKey(0), reaction.Record{Step: reaction.Claimed, Reaction: "fine", Claim: restored})
	require.NoError(t, r.stop())
	require.NoError(t, sqldb.Exec(ctx, s.address, "DELETE FROM waltz_service_copies"))
	require.NoError(t, os.RemoveAll(s.archive))
	s.Log += ".new"

	log, err := waltz.Dial(ctx, s.Log, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(embedded.Options{AcceptArchiveLoss: 1000})}})
	require.NoError(t, err)
	survey, err := servicedb.Find(ctx, s.address)
	require.NoError(t, err)
	f := servicedb.Fence{Log: log, Versions: survey.Of(s.Name), Limit: context.WithCancel, Status: func(string) {}}
	require.ErrorContains(t, f.Read(ctx), "--replace-lost")
	require.ErrorContains(t, f.ReplaceLost(ctx, 3), "from 0 to 2")
	require.NoError(t, f.ReplaceLost(ctx, 2))
	require.Equal(t, 2, f.Partitions[0].History.Current().Number)
	require.NoError(t, log.Close())

	var post postOffice
	r = s.start(append(events, post.effect(), fine)...)
	r.put(lent{"a"})
	soon(t, "the reaction runs", func() bool { return post.calls()["a"] == 1 })
	soon(t, "the follow-up refuses", func() bool { return strings.Contains(r.logged(), "the reaction fine must check its causes") })
	require.NotContains(t, r.logged(), "read earlier retries")
}

func TestTheRecordsOfAStartAreCopied(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s.Fence = 1
		s.after(withLibrary(), lent{"a"})
		for _, statement := range []string{"DELETE FROM waltz_service_copies", `UPDATE waltz_service_copies SET content = replace(content, '"log":"', '"log":"other')`} {
			require.NoError(t, sqldb.Exec(t.Context(), s.address, statement))
			r := s.start(withLibrary()...)
			soon(t, "the fence has one copy, of this log", func() bool {
				rows := s.sql("SELECT content FROM waltz_service_copies")
				return len(rows) == 1 && strings.Contains(rows[0], `"log":"`+r.Log().LogID())
			})
			require.NoError(t, r.stop())
		}
	})
}
