package contexts

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

const partitions = 2

func (d *drill) startLog() {
	var err error
	d.waltz, err = programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(d.t, err)

	d.log = "waltz://" + dbtest.FreeAddress(d.t)
	d.serveLog(filepath.Join(d.dir, "log"))
}

// serveLog serves the log in a folder, always at the same address, and connects to it.
func (d *drill) serveLog(dir string) {
	address := strings.TrimPrefix(d.log, "waltz://")
	d.logServer = d.spawn(dir+".txt", d.waltz, "dev", "--dir", dir, "--listen", address, "--partitions", fmt.Sprint(partitions))

	client, err := waltz.Dial(d.patient(), d.log, waltz.Options{})
	require.NoError(d.t, err)
	d.t.Cleanup(func() { _ = client.Close() })
	d.client = client
}

// logEnds returns the last transaction of each partition, as PARTITION:ID.
func (d *drill) logEnds() (all []string) {
	for p := range waltz.Partition(partitions) {
		end, err := d.client.HighWaterMark(d.patient(), p)
		require.NoError(d.t, err)
		all = append(all, fmt.Sprintf("%d:%d", p, end))
	}
	return all
}

// backUpLog returns the folder of a new backup.
func (d *drill) backUpLog() string {
	backup := filepath.Join(d.dir, d.name("backup"))
	d.mustRun(nil, d.waltz, "backup", "run", "--log", d.log, "--to", backup)
	return backup
}

// restoreLog replaces the log with a backup. No service or sink may be running.
func (d *drill) restoreLog(backup string) {
	require.NoError(d.t, d.client.Close())
	require.NoError(d.t, d.logServer.Stop(d.patient(), syscall.SIGTERM))

	dir := filepath.Join(d.dir, d.name("log"))
	d.mustRun(nil, d.waltz, "restore", "--from", backup, "--until", "complete", "--dir", dir)
	d.serveLog(dir)
}
