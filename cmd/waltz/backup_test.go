package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/safeurl/safeurltest"
	"github.com/waltz-log/waltz/waltz"
)

func TestDestinationsThatAreFolders(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"backup": "backup", "/my backups/me@home": "/my backups/me@home", "/backups/2026-01-31T12:00": "/backups/2026-01-31T12:00",
		"/backups/day=31": "/backups/day=31", "file:///my%20backups": "/my backups", `C:\backups`: `C:\backups`,
	} {
		dir, _, err := objectstore.Parse(text)
		require.NoError(t, err, text)
		want, err = filepath.Abs(want)
		require.NoError(t, err)
		require.Equal(t, want, dir)
	}
	for _, form := range safeurltest.Forms() {
		err := checkDestination(form)
		require.Error(t, err, form)
		require.Empty(t, safeurltest.Found(err.Error()))
	}
}

// A service appends to its embedded log. Two backups follow it, and are killed again and again.
func TestBackupOfARunningServiceSurvivesKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir := t.TempDir()
	ports, err := process.FreePorts(2)
	require.NoError(t, err)
	listen, metrics, store := process.Address(ports[0]), process.Address(ports[1]), backup.Folder(filepath.Join(dir, "backup"))
	c, err := waltz.Dial(ctx, "file://"+dir+"/log?partitions=2&listen="+listen, waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()

	config, log := filepath.Join(dir, "backup.yaml"), filepath.Join(dir, "backup.log")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, "log: waltz://%s\nto: %s\nfollow: true\ninterval: 10ms\ntimeout: 2m\n", listen, store), 0o600))
	start := func(args ...string) *process.Child {
		cmd, err := built.command(append([]string{"backup", "run", "--config", config}, args...)...)
		require.NoError(t, err)
		child, err := process.Start(cmd, process.Options{Log: log, Orphan: syscall.SIGKILL})
		require.NoError(t, err)
		t.Cleanup(func() {
			child.Kill()
			testrun.CheckRaces(t, log)
		})
		return child
	}
	stored := func() (records int64) {
		if r, err := backup.Open(ctx, store); err == nil {
			records, _ = r.Size()
		}
		return records
	}

	var want [2][]string
	for round := range testrun.Size(4, 12, 200) {
		a, b, before := start(), start(), stored()
		// The kills come while the two are busy, after a different number of transactions.
		for i := 0; stored() <= before+int64(round%5*3); i++ {
			require.True(t, a.Alive() && b.Alive(), process.Tail(log, 10))
			data := fmt.Sprint(round, " ", i)
			_, err := c.Append(ctx, waltz.Partition(i%2), waltz.Transaction{Data: []byte(data)})
			require.NoError(t, err)
			want[i%2] = append(want[i%2], data)
		}
		var kills errgroup.Group
		for _, child := range []*process.Child{a, b} {
			kills.Go(func() error { return child.Stop(ctx, syscall.SIGKILL) })
		}
		require.NoError(t, kills.Wait())
		_, stderr, code := runHere([]string{"backup", "verify", "--from", store.String()})
		if r, err := backup.Open(ctx, store); err == nil && r.Complete() == 0 { // the kills came before the first recovery point
			require.Contains(t, stderr, "its first copy is not finished")
			continue
		}
		require.Zero(t, code, stderr)
	}

	last := start("--metrics-listen", metrics)
	caughtUp := regexp.MustCompile(`(?ms)^waltz_backup_lag_seconds [0-9.e-]+$.*^waltz_backup_transactions ` + regexp.QuoteMeta(strconv.FormatFloat(float64(len(want[0])+len(want[1])), 'g', -1, 64)) + `$`)
	require.NoError(t, process.Until(ctx, last.Alive, func(ctx context.Context) error {
		page, err := getPage(ctx, "http://"+metrics+"/metrics")
		if err == nil && !caughtUp.Match(page) {
			err = fmt.Errorf("the metrics are:\n%s", page)
		}
		return err
	}), process.Tail(log, 10))
	_, err = c.Append(ctx, 0, waltz.Transaction{Data: []byte("before the stop")})
	require.NoError(t, err)
	want[0] = append(want[0], "before the stop")
	require.NoError(t, last.Signal(syscall.SIGTERM))
	require.NoError(t, last.Wait(ctx), process.Tail(log, 10))

	r, err := backup.Open(ctx, store)
	require.NoError(t, err)
	var got [2][]string
	require.NoError(t, r.Read(ctx, backup.ReadOptions{}, func(f record.Frame, _ record.Span) error {
		for r := range f.Trusted() {
			got[r.Partition] = append(got[r.Partition], string(r.Data))
		}
		return nil
	}))
	require.Equal(t, want, got)
}

func getPage(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	return io.ReadAll(answer.Body)
}
