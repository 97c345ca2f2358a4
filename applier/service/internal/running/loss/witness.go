// Package loss tells an instance of a service that the log has lost transactions which the instance
// may have seen, and records that in the log. It repairs nothing: the service replaces the instance.
package loss

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

var errLost = fmt.Errorf("%w: the log has lost transactions, and this instance is starting again", waltz.ErrUnavailable)

// Witness watches the log for one instance. Its methods may be called concurrently.
type Witness struct {
	log     *waltz.Client
	earlier int           // the client's losses from before the instance
	notedAt atomic.Int64  // Unix time of the first Note, in microseconds
	noted   chan struct{} // closed when notedAt is set
	knownAt atomic.Int64  // Unix time at which Err has first returned an error, in microseconds
}

// New returns the witness of a client's first instance.
func New(log *waltz.Client) *Witness { return &Witness{log: log, noted: make(chan struct{})} }

// Log returns the client that the witness watches.
func (w *Witness) Log() *waltz.Client { return w.log }

// Note adds a loss that the client may not know, because only the tables have had the transaction.
func (w *Witness) Note() {
	if w.notedAt.CompareAndSwap(0, time.Now().UnixMicro()) {
		close(w.noted)
	}
}

// Err returns an error once a loss is known. That is at the latest when the client has got the
// partition's high-water mark. A nil witness knows none.
func (w *Witness) Err() error {
	if w == nil {
		return nil
	}
	if all, _ := w.log.Losses(); len(all) > w.earlier || w.notedAt.Load() != 0 {
		w.knownAt.CompareAndSwap(0, time.Now().UnixMicro())
		return errLost
	}
	return nil
}

// Wait waits until a loss is known. It returns false if ctx ends first.
func (w *Witness) Wait(ctx context.Context) bool {
	if _, more := w.log.Losses(); w.Err() == nil {
		select {
		case <-more:
		case <-w.noted:
		case <-ctx.Done():
		}
	}
	return w.Err() != nil
}

// Ask makes the client compare some partitions with what it has seen.
func (w *Witness) Ask(ctx context.Context, partitions []waltz.Partition) error {
	for _, p := range partitions {
		if _, err := w.log.HighWaterMark(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// name names a loss by the store session of its last transaction, so that instances agree.
func (w *Witness) name(confirmed []waltz.Loss) string {
	if len(confirmed) == 0 { // the session is not known
		return strconv.FormatInt(w.notedAt.Load(), 10)
	}
	l := slices.MinFunc(confirmed, func(a, b waltz.Loss) int { return cmp.Compare(a.Partition, b.Partition) })
	return fmt.Sprintf("%d-%d", l.Partition, l.Stamp)
}

// Record appends a record of a known loss to each partition, which holds the service's reactions, and does the same
// for all other services. It returns the witness for the next instance, which also notices if these records are lost.
func (w *Witness) Record(ctx context.Context, service string, partitions []waltz.Partition) (*Witness, error) {
	if err := w.Ask(ctx, partitions); err != nil {
		return nil, err
	}
	all, _ := w.log.Losses()
	next := New(w.log)
	next.earlier = len(all)
	name := w.name(all[w.earlier:])

	if err := w.hold(ctx, service, name, partitions); err != nil {
		return nil, err
	}
	if err := w.holdOthers(ctx, service, name, partitions); err != nil {
		return nil, err
	}
	return next, nil
}

// holdOthers records a loss for the other services of the log. One that was not running has no witness of its own.
func (w *Witness) holdOthers(ctx context.Context, own, name string, partitions []waltz.Partition) error {
	catalog, err := contract.Load(ctx, w.log)
	if peers.Unusable(err) {
		return nil
	} else if err != nil {
		return err
	}

	if identity.Of(w.log) != nil { // in PostgreSQL, all partitions go back together
		partitions = partset.All(w.log.Partitions())
	}
	for _, s := range catalog.Services {
		if s.Name == own || s.Retired {
			continue
		}
		if err := w.hold(ctx, s.Name, name, partitions); err != nil {
			return err
		}
	}
	return nil
}

// hold appends the records of a loss for one service.
func (w *Witness) hold(ctx context.Context, service, name string, partitions []waltz.Partition) error {
	key := reaction.LostKey(service, name, time.Now(), time.UnixMicro(w.knownAt.Load()))
	record := reaction.Record{Step: reaction.Lost, Service: service}
	for _, p := range partitions {
		end, err := w.log.Bounds(ctx, p)
		if err != nil {
			return err
		}
		tx := waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: key, Unseen: end.HighWaterMark + 1, Stamp: end.Stamp}
		if _, err := w.log.Append(ctx, p, tx); err != nil {
			return err
		}
	}
	return nil
}
