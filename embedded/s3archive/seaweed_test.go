//go:build s3

package s3archive_test

import (
	"bytes"
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/embedded/s3archive"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/seaweed"
	"github.com/waltz-log/waltz/waltz"
)

func TestSeaweedFSAsTheArchiveOfAnEmbeddedLog(t *testing.T) {
	archive := "s3://" + seaweed.Bucket + "/log?endpoint=" + seaweed.Start(t)
	t.Setenv("AWS_ACCESS_KEY_ID", seaweed.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", seaweed.SecretKey)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	log := "file://" + t.TempDir()
	dial := func(query string, o embedded.Options) *waltz.Client {
		c, err := waltz.Dial(ctx, log+query, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(o)}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		return c
	}
	var withS3 embedded.Options
	withS3.Server.OpenArchive = s3archive.Open
	data := bytes.Repeat([]byte("x"), 64<<10)

	c := dial("?retention=1MiB&archive="+url.QueryEscape(archive), withS3)
	for range 40 {
		_, err := c.Append(ctx, 0, waltz.Transaction{Data: data})
		require.NoError(t, err)
	}
	require.NoError(t, process.Until(ctx, nil, func(ctx context.Context) error {
		b, err := c.Bounds(ctx, 0)
		if err == nil && b.LocalStart == 0 {
			return errors.New("nothing is trimmed")
		}
		return err
	}))
	require.NoError(t, c.Close())

	// For a program without S3, the archive is away.
	c = dial("", embedded.Options{})
	last, err := c.Append(ctx, 0, waltz.Transaction{Data: data})
	require.NoError(t, err)
	require.NoError(t, c.Close())

	read := waltz.ID(0)
	for committed, err := range dial("", withS3).Read(ctx, 0, 0, last) {
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, committed.Data))
		read++
	}
	require.Equal(t, last+1, read)
}
