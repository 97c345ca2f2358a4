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
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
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
	s.Schemes = []waltz.Scheme{embedded.Scheme}
	return s
}

// trimAndRemove trims all that is committed, stops the instance, and takes the archive away.
func (s archivedSite) trimAndRemove(r *running) (putBack func()) {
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
	require.NoError(s.t, r.stop())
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
	putBack := s.trimAndRemove(r)

	thanked := make(chan string, 1)
	thank := service.Effect("thank", func(_ context.Context, _ string, l lent) (any, error) {
		thanked <- l.Book
		return nil, nil
	})
	r = s.start(append(events, thank)...)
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

func TestEdition1TakesOverWhileTheArchiveIsAway(t *testing.T) {
	s := newArchivedSite(t)
	var post postOffice
	events := withLibrary(post.effect(), nothing[order]("ordered"))
	r := s.start(events...)
	r.put(order{})
	s.trimAndRemove(r)
	s.fenced(1).after(events, order{})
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
