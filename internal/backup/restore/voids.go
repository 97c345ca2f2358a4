package restore

import (
	"bytes"
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// findVoids finds the void records after the cut that name a transaction up to it. Without them, that transaction
// would count again.
func (p *Plan) findVoids(ctx context.Context) error {
	if backup.AtMost(p.Backup.Last(), p.Cut) {
		return nil
	}

	p.request.Status("looking for void records after the cut")
	err := p.Backup.Read(ctx, backup.ReadOptions{From: backup.Next(p.Cut)}, func(f record.Frame, _ record.Span) error {
		for r := range f.Trusted() {
			declared, valid := void.Parse(&waltz.Committed{ID: r.ID, Header: r.Header, Data: r.Data})
			if valid && declared.ID <= p.Cut[r.Partition] {
				p.voids = append(p.voids, record.Record{Partition: r.Partition, Time: r.Time, Header: r.Header, Data: bytes.Clone(r.Data)})
				p.warnf("transaction %d:%d stays void: its record is after the cut, so the restore appends it again", r.Partition, declared.ID)
			}
		}
		return nil
	})
	if isDamage(err) {
		p.warnf("the backup is damaged after the cut, so it may have lost void records: before the first start, run waltz log void again for each such transaction")
	}
	return unlessDamage(err)
}

// appendVoids appends the void records of the plan. They get the stamp of this attempt, so no reader takes them for the
// lost transactions with their IDs, and a later attempt drops them.
func (a *attempt) appendVoids(ctx context.Context) error {
	all := &round{messages: map[txn.Partition][]*message{}}
	now := txn.TimestampOf(time.Now())
	for _, r := range a.voids {
		p := a.partitions[r.Partition]
		r.ID = p.last + 1
		r.Stamp = p.session
		r.Time = min(r.Time, now) // the cut may be meant to drop the times of a wrong clock
		all.add(p, record.Append(nil, &r, nil), record.Span{Last: r.ID, LastStamp: r.Stamp})
	}
	return a.write(ctx, all)
}
