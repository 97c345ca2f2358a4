package service

import (
	"context"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Partitions returns how many partitions the log has.
func (s *Service) Partitions() int { return s.Client.Partitions() }

// PartitionOf returns the partition of an account.
func (s *Service) PartitionOf(a ledger.Account) waltz.Partition { return s.Transfers.PartitionOf(a) }

// Open opens an account with a first deposit.
func (s *Service) Open(ctx context.Context, a ledger.Account, depositMinor int64, on ledger.Date, opts ...txcontext.Option) (txcontext.Result, error) {
	leave, err := s.circuit.enter()
	if err != nil {
		return txcontext.Result{ID: waltz.None}, err
	}
	defer leave()
	res, err := s.Transfers.Open(ctx, a, depositMinor, on, opts...)
	return res, s.noteTrouble(err)
}

// Transfer transfers money. It returns when the transfer is in the log.
func (s *Service) Transfer(ctx context.Context, o ledger.Order, opts ...txcontext.Option) (txcontext.Result, error) {
	leave, err := s.circuit.enter()
	if err != nil {
		return txcontext.Result{ID: waltz.None}, err
	}
	defer leave()
	res, err := s.Transfers.Transfer(ctx, o, opts...)
	return res, s.noteTrouble(err)
}

// WaitFor waits until the view shows a transaction.
func (s *Service) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	return s.View.WaitFor(ctx, p, id)
}

// Read calls read with one state of the view, and the high-water mark of a partition.
func (s *Service) Read(ctx context.Context, p waltz.Partition, read func(context.Context, view.Snapshot, waltz.ID) error) error {
	return s.noteTrouble(s.View.Snapshot(ctx, p, "", func(ctx context.Context, s view.Snapshot, at txcontext.State) error {
		return read(ctx, s, at.Mark)
	}))
}

// Entry reads an entry from the log. is reports whether the transaction is an entry.
func (s *Service) Entry(ctx context.Context, p waltz.Partition, id waltz.ID) (e ledger.Entry, is bool, err error) {
	for tx, err := range s.Client.Read(ctx, p, id, id) {
		if err != nil {
			return e, false, err
		}
		is = ledger.IsHeader(tx.Header) && ledger.Codec{}.Decode(tx.Data, &e) == nil
	}
	return e, is, nil
}

// Passes reports whether err is trouble of the database that goes away by itself.
func (s *Service) Passes(err error) bool {
	f, is := s.View.Fault(err)
	return is && f.Class.Transient()
}

// noteTrouble logs when trouble of the database begins, and when it is over. It returns err.
func (s *Service) noteTrouble(err error) error {
	switch {
	case err == nil:
		s.trouble.over(s.logger)
	case s.Passes(err):
		s.trouble.tell(s.logger, err)
	}
	return err
}
