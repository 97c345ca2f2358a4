package compat

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
)

// A cluster is killed. If its release can trim, the beginning of partition 0 is only in the archive.
func writeCluster(f *fixture) {
	c := f.planCluster(1)
	f.note("cluster key", c.start().ClusterKey)
	for n := range 4 {
		f.pay(n)
	}

	f.waltz(c.command("retention", "--retention", "2MiB", "--archive", f.path("archive"))...)
	c.archiveAndTrim("0")
	if c.ZooKeeper != nil {
		f.waltz(c.command("prefer", "--partition", "0", "--to", c.Servers[0].Name)...)
		f.note("preferred", c.Servers[0].Name)
	}

	f.note("records", digests(f.records(f.log)))
	c.kill()
}

func openCluster(f *fixture) {
	c := f.storedCluster()
	status := c.start()
	requireNoted(f, "cluster key", status.ClusterKey)
	if f.writer.since("0.9.0") && c.ZooKeeper != nil {
		requireNoted(f, "preferred", status.States[0].Prefer)
	}

	requireNoted(f, "records", digests(f.records(f.log)))
	f.refuses("lock conflict", "log", "append", "--log", f.log, "--partition", "1", "--write", "account:3", "--hwm", "0", "late")
	f.pay(5)

	if f.writer.since("0.4.0") {
		f.refuses("high-water mark is stale", "log", "append", "--log", f.log, "--partition", "0", "--write", "account:0", "--hwm", "-1", "late")
		require.Equal(f.t, 41, c.archiveAndTrim("41").Added)
		require.Subset(f.t, digests(f.records(f.log)), noted[[]string](f, "records"))
	}
	c.awaitAgreement()
}

// digests returns a short text for each record, which depends on all its fields.
func digests(records []record) (all []string) {
	for _, r := range records {
		all = append(all, fmt.Sprintf("%d %d %s %q %x", r.ID, r.Header, r.Time, r.Key, sha256.Sum256([]byte(r.Data))))
	}
	return all
}

// archiveAndTrim exceeds the retention, writes the archive, and waits until each storage has deleted a transaction.
func (c cluster) archiveAndTrim(id string) backupReport {
	f := c.f
	f.exceedRetention()
	archived := f.report("backup", "run", "--log", f.log, "--to", f.path("archive"))

	for _, storage := range c.Storages {
		f.awaitRefusal("trimmed", "storage", "checksum", "--storage", storage.Address, "--partition", "0", "--from", id, "--to", id)
	}
	return archived
}

// awaitRefusal repeats a command until it fails for a reason.
func (f *fixture) awaitRefusal(reason string, args ...string) {
	f.t.Helper()
	await(f.t, func(context.Context) error {
		if _, err := f.tryWaltz(args...); err == nil || !strings.Contains(err.Error(), reason) {
			return errors.Join(fmt.Errorf("%s does not say %q", args, reason), err)
		}
		return nil
	})
}

// The packs of an archive are lost, and the operator accepts that. The metadata and the backup both have the hole.
func writeHoles(f *fixture) {
	c := f.planCluster(1)
	c.start()
	archive := f.path("archive")
	f.waltz(c.command("retention", "--retention", "2MiB", "--archive", archive)...)
	c.archiveAndTrim("0")
	f.waltz(c.command("retention", "--retention", "none")...)

	f.waltz("backup", "prune", "--from", archive, "--keep", "0")
	require.NoError(f.t, os.RemoveAll(f.path("archive/packs")))
	f.waltz(c.command("retention", "--accept-archive-loss", "1000", "--allow-holes")...)
	f.waltz("backup", "run", "--log", f.log, "--to", archive, "--repair")
	f.note("archive", f.report("backup", "verify", "--from", archive))
	c.kill()
}

func openHoles(f *fixture) {
	f.storedCluster().start()
	archive := f.path("archive")
	requireNoted(f, "archive", f.report("backup", "verify", "--from", archive))

	f.append("paid", "added")
	require.Equal(f.t, 1, f.report("backup", "run", "--log", f.log, "--to", archive).Added)

	for _, log := range []string{f.log, f.restore(archive)} {
		f.refuses("transactions 0 to ", "log", "read", "--log", log, "--partition", "0", "--from", "0")
		require.Len(f.t, f.read(log, "--partition", "0", "--from", "39"), 2)
	}
}

// A log without an archive has discarded its beginning.
func writeTrimmed(f *fixture) {
	f.serveLog("--retention", "2MiB")
	f.exceedRetention()
	f.awaitRefusal("discarded", "log", "read", "--log", f.log, "--partition", "0", "--from", "0", "--to", "0")
	f.note("last", digests(f.read(f.log, "--partition", "0", "--from", "39")))
}

func openTrimmed(f *fixture) {
	f.serveLog()
	f.refuses("discarded", "log", "read", "--log", f.log, "--partition", "0", "--from", "0", "--to", "0")
	requireNoted(f, "last", digests(f.read(f.log, "--partition", "0", "--from", "39")))

	f.exceedRetention()
	f.awaitRefusal("discarded", "log", "read", "--log", f.log, "--partition", "0", "--from", "39", "--to", "39")
}

// The first release created logs with more partitions than a new one may have. On a busy machine, so many need more
// time to open than waltz dev gives them, so the library serves this log.
func openManyPartitions(f *fixture) {
	o := embedded.Options{Dir: f.path("log"), Partitions: 4097, Listen: "127.0.0.1:0", ReadyMax: 10 * time.Minute}
	log, err := embedded.Open(f.t.Context(), o)
	require.NoError(f.t, err)
	defer func() { require.NoError(f.t, log.Close(f.t.Context())) }()

	f.log = "waltz://" + log.Addr().String()
	f.append("paid", "added", "--partition", "4096", "--timeout", "2m")
	require.Regexp(f.t, `(?s)stored.*added`, f.waltz("log", "read", "--log", f.log, "--partition", "4096"))
}
