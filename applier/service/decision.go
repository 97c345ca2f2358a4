package service

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/fingerprint"
)

// Decision is one execution of a function that decides. It reads rows with [Table.Read] and entities with
// [Entity.Read], and then calls [Decision.Put] or returns [Decline]. Use it only in one goroutine, and only until the
// function returns.
type Decision struct {
	*call
	ctx      context.Context
	source   source
	placing  bool         // this execution only finds out the partition
	byHand   bool         // it commits an operator's correction
	home     model.Use    // the first row that it has used
	reads    []model.Read // what it depends on
	put      *model.Put
	putReads int // how many of the reads Put has made
	answer   answerState
	ids      uint64         // number of new IDs
	err      error          // the first error; it counts whatever the function returns
	work     extension.Work // may be nil

	shared   sync.Mutex // for those who reach it through its context
	ended    bool
	queried  bool // it has called Service.Read
	adopted  bool // it has taken a lock for a read with another context than its own
	unlocked unlockedReads
}

// Now returns the time of the request, in UTC and in microseconds. It is the same in each execution. If a row needs
// the time, put the time into the transaction. [Options.Now] lets a test set it.
func (d *Decision) Now() time.Time { return d.now }

// NewID returns an ID for something new. Each call returns another ID. The IDs follow from the caller and the
// idempotency key, so a repeated request gets the same IDs. Without a key, they are random. Don't use them as secrets.
// A key that is used again after it has expired gives other IDs: see [Options.RequestKeysFor].
func (d *Decision) NewID() uuid.UUID {
	if d.seed == "" {
		d.seed = rand.Text()
	}
	d.ids++
	return newID(d.seed, d.ids-1)
}

func newID(seed string, n uint64) uuid.UUID { return fingerprint.NewID(seed, n) }

// Caller returns who has asked, as [WithCaller] says, or "".
func (d *Decision) Caller() string { return d.caller }

func (d *Decision) fail(err error) error {
	if d.err == nil {
		d.err = err
	}
	return d.err
}

// errPlaced ends an execution when the partition is known.
var errPlaced = errors.New("return this error")

// read makes the decision depend on a row or an entity, and returns its value. That is the committed
// one, unless a transaction in flight changes it.
func (d *Decision) read(u *model.Use) (value any, err error) {
	if err := d.place(u); err != nil {
		return nil, err
	}
	entity := u.Of.Table == nil
	if entity {
		if err := d.by.decoder.CheckProtected(u.Of); err != nil {
			return nil, d.fail(err)
		}
	}
	inFlight := false
	if d.ticket != nil {
		value, inFlight, err = d.ticket.Read(inFlightRow(u), entity)
	}
	if err == nil && !inFlight {
		value, err = d.source.read(d.ctx, d.by, *u)
		err = d.by.blameKey(u, err)
	} else if err == nil {
		err = d.source.blocked(*u)
	}
	if err != nil {
		return nil, d.fail(err)
	}
	if d.reads == nil {
		d.reads = make([]model.Read, 0, 2)
	}
	d.reads = append(d.reads, model.Read{Use: *u, Value: value})
	return value, nil
}

// readAt returns the index of a row among those that were read, or -1.
func (d *Decision) readAt(u *model.Use) int {
	for i := range d.reads {
		if d.reads[i].ID() == u.ID() {
			return i
		}
	}
	return -1
}

func (d *Decision) readRow(u *model.Use) (rowtype.Row, error) {
	if row := d.answer.changed(u); row != nil && d.err == nil {
		return row.After, nil
	}
	if i := d.readAt(u); i >= 0 && d.err == nil {
		return d.reads[i].Value.(rowtype.Row), nil
	}
	if err := d.by.program.CheckTable(u.Of.Table); err != nil {
		return rowtype.Missing, d.fail(err)
	}
	value, err := d.read(u)
	row, _ := value.(rowtype.Row)
	return row, err
}

// Prefetch says that a decision is going to read some rows. The rows that are not in memory are then loaded together.
func (t *Table[K, R]) Prefetch(d *Decision, keys ...K) {
	if d.placing || d.by.program.CheckTable(&t.table) != nil {
		return
	}
	for _, key := range keys {
		if u, err := t.use(key); err == nil && d.by.partitioner.Of(&u) == d.partition {
			d.source.prefetch(u)
		}
	}
}
