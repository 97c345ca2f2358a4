package backup_test

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
)

func init() {
	backup.OpenEmbedded = func(ctx context.Context, files *vfs.Mem, partitions int, now func() time.Time) (*backup.Embedded, error) {
		w, err := embedded.Open(ctx, embedded.Options{
			Dir: "/log", FS: files, Partitions: partitions, Storage: storage.Options{JournalFileBytes: 1 << 20},
			Server: server.Options{Now: now},
		})
		if err != nil {
			return nil, err
		}
		return &backup.Embedded{Dial: w.Dial, Close: w.Close}, nil
	}
}
