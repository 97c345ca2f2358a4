//go:build s3

package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/objectstore/storetest"
	"github.com/waltz-log/waltz/internal/process"
	"github.com/waltz-log/waltz/internal/record"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const identities = `{"identities": [{"name": "tester", "credentials": [{"accessKey": "tester", "secretKey": "top-secret"}], "actions": ["Admin", "Read", "List", "Write"]}]}`

// seaweed starts SeaweedFS on the loopback interface, with the bucket "backups", and returns its endpoint.
func seaweed(t *testing.T) string {
	t.Helper()
	weed, err := exec.LookPath("weed")
	require.NoError(t, err, "scripts/check.sh s3 fetches SeaweedFS, and runs this test")

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024",
		"-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	ports, err := process.FreePorts(8)
	require.NoError(t, err)
	parts := []string{"s3", "master", "volume", "filer"}
	for i, part := range parts {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[2*i+1]))
	}
	cmd := exec.Command(weed, args...)
	// While a new master adds more than one volume, it refuses some writes.
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}
	log := filepath.Join(dir, "log")
	child, err := process.Start(cmd, process.Options{Log: log, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() {
		child.Kill()
		for i, part := range parts {
			_ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, ports[2*i+1])) // no flag moves them
		}
	})

	endpoint := "http://" + process.Address(ports[0])
	s := open(t, Address{Bucket: "backups", Endpoint: endpoint})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	err = process.Until(ctx, child.Alive, func(ctx context.Context) error {
		made := s.client.MakeBucket(ctx, "backups", minio.MakeBucketOptions{}) // an earlier try may have made it
		var writes errgroup.Group
		for i := range 8 {
			writes.Go(func() error { return s.Replace(ctx, fmt.Sprint("ready/", i), []byte("yes")) })
		}
		if err := writes.Wait(); err != nil {
			return errors.Join(made, err)
		}
		return nil
	})
	require.NoError(t, err, process.Tail(log, 30))
	return endpoint
}

func open(t *testing.T, a Address, env ...string) *Store {
	t.Helper()
	s, err := New(a, environment(env...))
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func TestOnSeaweedFS(t *testing.T) {
	t.Parallel()
	endpoint := seaweed(t)
	at := func(prefix string) Address { return Address{Bucket: "backups", Prefix: prefix, Endpoint: endpoint} }

	t.Run("one of three creates an object", func(t *testing.T) {
		s := open(t, at("race"), "AWS_REGION", "")
		_, err := s.Get(t.Context(), "a")
		require.ErrorIs(t, err, fs.ErrNotExist)
		var g errgroup.Group
		won := make(chan []byte, 3)
		for i := range byte(cap(won)) {
			g.Go(func() error {
				err := s.Create(t.Context(), "a", []byte{i})
				if err == nil {
					won <- []byte{i}
				} else if !errors.Is(err, fs.ErrExist) {
					return err
				}
				return nil
			})
		}
		require.NoError(t, g.Wait())
		require.Len(t, won, 1)
		got, err := s.Get(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, <-won, got)
	})

	t.Run("the contract", func(t *testing.T) { storetest.Run(t, open(t, at("contract"))) })

	t.Run("the contract with versions and Object Lock", func(t *testing.T) {
		s := open(t, Address{Bucket: "locked", Endpoint: endpoint})
		require.NoError(t, s.client.MakeBucket(t.Context(), "locked", minio.MakeBucketOptions{ObjectLocking: true}))
		require.NoError(t, s.client.SetObjectLockConfig(t.Context(), "locked", new(minio.Compliance), new(uint(1)), new(minio.Days)))
		storetest.Run(t, s)
		require.ErrorIs(t, s.Create(t.Context(), "b", []byte("other")), fs.ErrExist)
		require.NoError(t, s.Replace(t.Context(), "b", []byte("repaired")))
		got, err := s.Get(t.Context(), "b")
		require.NoError(t, err)
		require.Equal(t, "repaired", string(got))
		require.NoError(t, s.Create(t.Context(), "a/1/0", []byte("deleted before")))
	})

	t.Run("mistakes", func(t *testing.T) {
		_, err := backup.Open(t.Context(), open(t, at("nothing")))
		require.ErrorIs(t, err, backup.ErrNoBackup)
		_, err = backup.Open(t.Context(), open(t, Address{Bucket: "absent", Endpoint: endpoint}))
		require.ErrorContains(t, err, "has no bucket absent")
		_, err = backup.Open(t.Context(), open(t, at("nothing"), "AWS_SECRET_ACCESS_KEY", "wrong"))
		require.ErrorContains(t, err, "answers SignatureDoesNotMatch")
	})

	t.Run("two backups at once, and a lost object", func(t *testing.T) {
		c, s := waltztest.New(t, 2).Client(), open(t, at("a/log"))
		var want [2][]byte
		for round := range 2 {
			for i := range 40 {
				data := bytes.Repeat([]byte{byte(round), byte(i)}, 128<<10)
				_, err := c.Append(t.Context(), waltz.Partition(i%2), waltz.Transaction{Data: data})
				require.NoError(t, err)
				want[i%2] = append(want[i%2], data...)
			}
			var g errgroup.Group
			for range 2 {
				g.Go(func() error {
					_, err := backup.Run(t.Context(), c, s, backup.Options{Timeout: time.Minute})
					return err
				})
			}
			require.NoError(t, g.Wait())
		}
		r, err := backup.Open(t.Context(), s)
		require.NoError(t, err)
		var got [2][]byte
		require.NoError(t, r.Read(t.Context(), backup.ReadOptions{}, func(f record.Frame, _ record.Span) error {
			for r := range f.Trusted() {
				got[r.Partition] = append(got[r.Partition], r.Data...)
			}
			return nil
		}))
		require.True(t, bytes.Equal(want[0], got[0]) && bytes.Equal(want[1], got[1]))

		report, err := backup.Verify(t.Context(), s, nil)
		require.NoError(t, err)
		require.Empty(t, report.Damage)
		last := fmt.Sprintf("objects/000000/%04d", report.Objects-1)
		require.NoError(t, s.client.RemoveObject(t.Context(), "backups", "a/log/"+last, minio.RemoveObjectOptions{}))
		report, err = backup.Verify(t.Context(), s, nil)
		require.NoError(t, err)
		require.Equal(t, []*backup.DamageError{{Store: "s3://backups/a/log", Object: last, Reason: "is missing"}}, report.Damage)
	})
}
