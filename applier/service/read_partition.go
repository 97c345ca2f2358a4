package service

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// partitionRead is a read outside of decisions that concerns one partition, such as of a row or a list.
type partitionRead struct {
	by        *decider
	partition waltz.Partition

	// read may be called several times. Only its last call counts.
	read func(context.Context, source) error
	// prefetch asks the memory for what read needs first. If it is nil, the tables are read instead of the memory.
	prefetch func(source)

	onlyMemory bool     // only the memory can answer, so the read must not give up
	at         waltz.ID // the memory's position in the last call of read
}

// errNotInMemory makes a read use the tables.
var errNotInMemory = errors.New("the read is too large for the memory")

// run reads a state that has everything that was committed before the call, unless ctx allows a stale one.
func (r *partitionRead) run(ctx context.Context) error {
	d := r.by
	if err := d.checkPartition(r.partition); err != nil {
		return err
	}
	if reads := d.staleReads(ctx); reads != nil {
		return r.runStale(ctx, reads)
	}

	end, err := r.askLog(ctx)
	if err != nil {
		return err
	}
	if r.usesMemory() {
		err := r.fromMemory(ctx, end)
		if !errors.Is(err, errNotInMemory) && !errors.Is(err, memory.ErrBusy) {
			return err
		}
	}
	return r.fromTables(ctx, end)
}

// runStale is like run, but it waits for the log only as long as the caller allows.
func (r *partitionRead) runStale(ctx context.Context, reads *staleReads) error {
	d := r.by
	waiting, cancel := context.WithTimeout(ctx, reads.wait)
	defer cancel()

	// After any error of the memory, the tables decide.
	end, err := r.askLog(waiting)
	if err == nil && r.usesMemory() && r.fromMemory(waiting, end) == nil {
		d.noteServedStale(r.partition, r.at)
		return nil
	}
	if end, err = d.settle(ctx, waiting, reads, r.partition, end, err); err != nil {
		return err
	}

	// Without the log, the memory may never get a missing value. So only values that are there count.
	cancel()
	if r.usesMemory() && d.witness.Err() == nil && r.fromMemory(waiting, end) == nil {
		d.noteServedStale(r.partition, r.at)
		return nil
	}

	d.awaitServedStale(ctx, r.partition)
	return r.fromTables(ctx, end)
}

func (r *partitionRead) usesMemory() bool { return r.by.memory != nil && r.prefetch != nil }

// askLog returns the end of the partition. Meanwhile, the memory loads what it lacks.
func (r *partitionRead) askLog(ctx context.Context) (waltz.ID, error) {
	if err := ctx.Err(); err != nil {
		return waltz.None, err
	}
	if r.usesMemory() {
		r.by.memory.Prefetch(r.partition, func(reads *memory.Reads[model.View]) { r.prefetch(memorySource{reads}) })
	}
	return r.by.logEnd(ctx, r.partition)
}

// fromMemory reads the memory when it has a transaction.
func (r *partitionRead) fromMemory(ctx context.Context, id waltz.ID) error {
	if err := r.by.memory.WaitFor(ctx, r.partition, id); err != nil {
		return err
	}

	look := r.by.memory.Peek
	if r.onlyMemory {
		look = r.by.memory.Look
	}
	return look(ctx, r.partition, func(ctx context.Context, reads *memory.Reads[model.View]) error {
		r.at = reads.At()
		return r.read(ctx, memorySource{reads})
	})
}

// fromTables reads the tables when they have a transaction. If they have dead letters, it asks the memory, which
// knows what those change.
func (r *partitionRead) fromTables(ctx context.Context, id waltz.ID) error {
	err := r.by.tables.CompleteAt(ctx, r.partition, id, func(ctx context.Context, v model.View) error {
		return r.read(ctx, &tableSource{view: v})
	})
	incomplete, is := errors.AsType[*txcontext.IncompleteError](err)
	if !is || r.by.memory == nil {
		return err
	}

	r.onlyMemory = true
	return r.fromMemory(ctx, incomplete.Mark)
}
