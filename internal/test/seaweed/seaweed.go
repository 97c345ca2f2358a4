// Package seaweed starts SeaweedFS for tests that need a real S3 store.
package seaweed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// The store's only bucket and credentials.
const (
	Bucket    = "backups"
	AccessKey = "tester"
	SecretKey = "top-secret"
)

const identities = `{"identities": [{"name": "tester", "credentials": [{"accessKey": "` + AccessKey + `", "secretKey": "` + SecretKey +
	`"}], "actions": ["Admin", "Read", "List", "Write"]}]}`

// Start starts SeaweedFS on the loopback interface, and returns its endpoint. It ends with the test.
func Start(t *testing.T) string {
	t.Helper()
	weed, err := exec.LookPath("weed")
	require.NoError(t, err, "make check PART=s3 fetches SeaweedFS, and runs this test")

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
	cmd.Dir = dir
	// While a new master adds more than one volume, it refuses some writes.
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}
	log := filepath.Join(dir, "log")
	child, err := process.Start(cmd, process.Options{Log: log, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() {
		child.Kill()
		for i, part := range parts {
			_ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, ports[2*i+1])) // no flag moves them
		}
	})

	address := process.Address(ports[0])
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1"})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	err = process.Until(ctx, child.Alive, func(ctx context.Context) error { return takesWrites(ctx, client) })
	require.NoError(t, err, process.Tail(log, 30))
	return "http://" + address
}

// takesWrites makes the bucket, and returns an error unless several writes at once succeed.
func takesWrites(ctx context.Context, client *minio.Client) error {
	made := client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // an earlier try may have made it
	var writes errgroup.Group
	for i := range 8 {
		writes.Go(func() error {
			_, err := client.PutObject(ctx, Bucket, fmt.Sprint("ready/", i), strings.NewReader("yes"), 3, minio.PutObjectOptions{})
			return err
		})
	}
	if err := writes.Wait(); err != nil {
		return errors.Join(made, err)
	}
	return nil
}
