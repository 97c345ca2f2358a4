package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server/internal/partition"
	"github.com/waltz-log/waltz/server/internal/replication"
)

// ahead reads a partition from its storages while another server owns it.
type ahead struct {
	partition txn.Partition
	storages  []replication.Storage
}

// readAhead returns a reader for a partition that another server is about to hand over, and
// the end of its log.
func (s *Server) readAhead(ctx context.Context, p txn.Partition, from string) (partition.Reader, txn.ID, error) {
	high, err := s.member.peers.highWaterMark(ctx, from, p)
	if err != nil {
		return nil, txn.None, fmt.Errorf("ask the server at %s for the high-water mark: %w", from, err)
	}
	m, _, err := metadata.LoadPartition(ctx, s.o.Metadata, p)
	if err != nil {
		return nil, txn.None, err
	}
	a, known := &ahead{partition: p}, replication.Config{Storages: s.o.Storages, Find: s.o.Find}
	for _, name := range m.MemberNames() {
		if storage, ok := known.Storage(name); ok {
			a.storages = append(a.storages, storage)
		}
	}
	return a, high, nil
}

// ReadWithoutData implements [partition.Reader]. It reads from the first storage that answers.
func (a *ahead) ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	errs := []error{errors.New("no storage has the records")}
	for _, s := range a.storages {
		f, err := s.ReadWithoutData(ctx, a.partition, first, last, bytesMax)
		if err == nil {
			return f, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
