//go:build s3

package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/storetest"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/seaweed"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func open(t *testing.T, a Address, env ...string) *Store {
	t.Helper()
	s, err := New(a, environment(env...))
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func TestOnSeaweedFS(t *testing.T) {
	t.Parallel()
	endpoint := seaweed.Start(t)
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

	t.Run("a backup with over a page of objects and of packs", func(t *testing.T) {
		ctx := t.Context()
		c := waltztest.New(t, 1).Client()
		s := open(t, at("long"))
		const many = objectstore.PageNames + 100
		w, err := backup.OpenWriter(ctx, s, backup.Manifest{ClusterKey: c.LogID(), Partitions: 1})
		require.NoError(t, err)
		for range many {
			id, err := c.Append(ctx, 0, waltz.Transaction{})
			require.NoError(t, err)
			got, err := c.Fetch(ctx, 0, []waltz.ID{id})
			require.NoError(t, err)
			require.NoError(t, w.Add(record.Append(nil, &record.Record{ID: id, Stamp: got[0].Stamp, Time: txn.TimestampOf(got[0].Time)}, nil)))
			require.NoError(t, w.Flush(ctx))
		}
		count := func(dir string) int {
			names, err := s.List(ctx, dir, "", 2*many)
			require.NoError(t, err)
			return len(names)
		}
		require.Greater(t, count("objects/"), many)

		for range 2 {
			_, err = backup.Run(ctx, c, s, backup.Options{Timeout: time.Minute, Packs: true, PackBytes: 1, PackAge: 1, PruneAfter: 1})
			require.NoError(t, err)
		}
		report, err := backup.Verify(ctx, s, nil)

		require.NoError(t, err)
		require.Empty(t, report.Damage)
		require.EqualValues(t, many, report.Packs)
		require.Less(t, count("objects/"), 10, "pruning has seen all pages")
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

	t.Run("packs are pruned and repaired under Object Lock", func(t *testing.T) {
		ctx := t.Context()
		c := waltztest.New(t, 1).Client()
		s := open(t, Address{Bucket: "packed", Endpoint: endpoint})
		require.NoError(t, s.client.MakeBucket(ctx, "packed", minio.MakeBucketOptions{ObjectLocking: true}))
		require.NoError(t, s.client.SetObjectLockConfig(ctx, "packed", new(minio.Compliance), new(uint(1)), new(minio.Days)))
		o := backup.Options{Timeout: time.Minute, Packs: true, PackAge: 1, PruneAfter: 1, Check: true}
		for range 3 {
			_, err := c.Append(ctx, 0, waltz.Transaction{})
			require.NoError(t, err)
			_, err = backup.Run(ctx, c, s, o)
			require.NoError(t, err)
			packs, err := s.List(ctx, "packs/"+c.LogID()+"/0/data/", "", 1)
			require.NoError(t, err)
			require.NoError(t, s.Replace(ctx, packs[0], []byte("damaged")))
		}
		_, err := backup.Run(ctx, c, s, o)
		require.NoError(t, err)
		report, err := backup.Verify(ctx, s, nil)
		require.NoError(t, err)
		require.Empty(t, report.Damage)
		require.EqualValues(t, 3, report.Packs)
		small, err := s.List(ctx, "objects/", "", 10)
		require.NoError(t, err)
		require.Len(t, small, 1)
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
