package main

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// restoreAt restores a backup up to a transaction of each partition.
func (p *payouts) restoreAt(from string, cut []waltz.ID) payoutLog {
	t := p.t
	reader, err := backup.Open(t.Context(), backup.Folder(from))
	require.NoError(t, err)
	dir := t.TempDir()
	meta, err := local.Open(local.Options{Dir: filepath.Join(dir, "metadata")})
	require.NoError(t, err)
	_, err = restore.Run(t.Context(), restore.Options{
		Backup: reader, Cut: cut, Metadata: meta, Storages: folderStorages{storage.Options{Dir: filepath.Join(dir, "storage")}},
		Founding: metadata.Founding{Cluster: metadata.NewCluster(reader.Name, 2), Targets: [][]string{{"local"}, {"local"}}},
	})
	require.NoError(t, errors.Join(err, meta.Close()))
	return p.serveLog(dir)
}

func (p *payouts) ends(log payoutLog) (all []waltz.ID) {
	for n := range waltz.Partition(2) {
		end, err := log.HighWaterMark(p.t.Context(), n)
		require.NoError(p.t, err)
		all = append(all, end)
	}
	return all
}

// awaitExpiry waits until a database has no key of the follow-up's outcome for a cause.
func (p *payouts) awaitExpiry(s *service.Service, db string, in waltz.Partition, cause waltz.ID) {
	p.t.Helper()
	require.NoError(p.t, s.CatchUp(p.t.Context()))
	prefix := fmt.Sprintf("waltz.done:pay:approve:%d:%016x:%%", in, int64(cause))
	poll.Eventually(p.t, func() bool {
		n := 1
		err := sqldb.With(db, func(db *sql.DB) error {
			return db.QueryRow(`SELECT count(*) FROM waltz_keys WHERE business_key LIKE ?`, prefix).Scan(&n)
		})
		return err == nil && n == 0
	}, time.Minute, 20*time.Millisecond)
}

func TestUnevenRestoreRepeatsNoExpiredTask(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	expiring := service.Options{RequestKeysFor: time.Second, Now: time.Now}
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	from := 0
	for log.PartitionFor(strconv.Itoa(from)) != 0 || log.PartitionFor(strconv.Itoa(from+1)) != 1 {
		from++
	}
	db := sqliteFile(t)
	s, stop := p.start(log, db, expiring)
	_, first := p.ask(s, "first", from)
	p.awaitCalls(2)
	p.awaitExpiry(s, db, 0, first)
	between := p.ends(log)
	_, second := p.ask(s, "second", from)
	p.awaitCalls(4)
	p.awaitExpiry(s, db, 0, second)
	stop()
	end := p.ends(log)
	saved := backUpLog(t, log.Client)

	for _, c := range []struct {
		name  string
		cut   []waltz.ID
		db    string
		again int // tasks whose outcome is lost
	}{
		{"the claim is lost", []waltz.ID{second, end[1]}, sqliteFile(t), 0},
		{"the outcome is lost", []waltz.ID{end[0], between[1]}, sqliteFile(t), 1},
		{"the database is kept", end, db, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &payouts{t: t, done: map[string]string{}}
			log := p.restoreAt(saved, c.cut)
			held := expiring
			held.HoldReactions = true
			s, stop := p.start(log, c.db, held)
			require.NoError(t, s.CatchUp(t.Context()))
			stdout, stderr, code := runHere([]string{"reaction", "list", "--open", "--db", c.db, "--log", log.address})
			require.Zero(t, code, stderr)
			require.Equal(t, c.again, strings.Count(stdout, "approve"), stdout)
			_, stderr, _ = runHere([]string{"reaction", "dead-letter", "--db", c.db, "--log", log.address, "--reaction", "approve", "--id", fmt.Sprint(int64(first))})
			require.Contains(t, stderr, "has its outcome already")
			stop()

			s, stop = p.start(log, c.db, expiring)
			log.resume(t, c.db)
			_, last := p.ask(s, "last", from)
			p.awaitCalls(2 * (1 + c.again))
			p.awaitExpiry(s, c.db, 0, last)
			stop()
			require.Equal(t, 2*(1+c.again), p.calls)
			outcomes := 0
			for _, tx := range wholePartition(t, log.Client, 1) {
				if strings.HasPrefix(tx.Key, "waltz.done:pay:approve:") {
					outcomes++
				}
			}
			require.Equal(t, 3, outcomes)
		})
	}
}

func TestServiceFenceWithoutExpiringKeys(t *testing.T) {
	t.Parallel()
	expiring := service.Options{RequestKeysFor: 30 * time.Minute}
	request := func(s *service.Service) {
		_, _, err := service.Do(t.Context(), s, service.Request{Key: "a"}, func(*service.Decision) (payoutAsked, error) { return payoutAsked{1, 2}, nil })
		require.NoError(t, err)
	}
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	s, stop := p.start(log, db, expiring)
	poll.Eventually(t, func() bool {
		stdout, _, _ := runHere([]string{"service", "fence", "pay", "--db", db, "--log", log.address})
		return strings.Contains(stdout, "Instances must have Options.RequestKeysFor.")
	}, time.Minute, 10*time.Millisecond)
	request(s)
	stop()

	require.Contains(t, log.says(t, db, 1, "service", "fence", "pay", "--without", "expiring-keys"), "knows no release with these terms")
	log.says(t, db, 0, "service", "fence", "pay", "--without", "expiring-keys", "--force")
	s, _ = p.start(log, db, service.Options{})
	request(s)
	p.awaitCalls(2)
	require.Len(t, p.done, 2)
}
