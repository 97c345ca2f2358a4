package memory

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/bits-and-blooms/bloom/v3"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// keys tells of most business keys that were never used that they are new. It needs 10 to 100 bits for
// each key. It never says that a used key is new. When it has reached its size, it takes more and more new keys
// for used ones, and those are looked up in the tables.
type keys struct {
	filters  []*bloom.BloomFilter // each is four times as large as the one before
	room     uint                 // number of keys that fit into the last one
	added    int
	bytes    int
	bytesMax int
}

const (
	firstFilter = 1 << 14 // keys
	falseRate   = 0.01    // of each filter
	keyBits     = 10      // for each key, at this rate
	keysShare   = 4       // the filters get at most a quarter of the memory
)

func (k *keys) add(key string) {
	if k.room == 0 {
		k.grow()
	}
	k.room--
	k.added++
	k.filters[len(k.filters)-1].AddString(key)
}

// grow adds a filter. The last one gets all memory that is left, and all further keys.
func (k *keys) grow() {
	fitting := uint(max(1, (k.bytesMax-k.bytes)*8/keyBits))
	k.room = firstFilter << (2 * len(k.filters))
	size := k.room
	if 2*size > fitting {
		size, k.room = fitting, math.MaxUint
	}
	if 16*size < fitting { // each false answer costs a query, and a filter that is half full gives 50 times fewer
		size *= 2
	}
	f := bloom.NewWithEstimates(size, falseRate)
	k.filters, k.bytes = append(k.filters, f), k.bytes+int(f.Cap()/8)
}

// used reports whether a key may have been added.
func (k *keys) used(key string) bool {
	for i := len(k.filters) - 1; i >= 0; i-- {
		if k.filters[i].TestString(key) {
			return true
		}
	}
	return false
}

// addKey adds the key of a committed transaction. p.mu must be locked.
func (p *partition[S]) addKey(key string) {
	for _, k := range []*keys{p.keys, p.collecting} {
		if k != nil {
			k.add(key)
			p.values.reserve(k.bytes)
		}
	}
}

// The filter is built when that pays. A start reads at most firstKeys keys. Each key that is looked
// up in the tables allows keysPerLookup more, which take about as long to read.
const (
	firstKeys     = 1000
	keysPerLookup = 256
)

// errTooMany means that the tables have more keys than may be read now.
var errTooMany = errors.New("too many business keys")

// collectKeys builds the filter of the partition's business keys, until ctx ends. While there is
// none, keys are looked up in the tables.
func (p *partition[S]) collectKeys(ctx context.Context) {
	if p.begin(ctx) != nil {
		return
	}
	pauses := retry.Backoff{Min: 500 * time.Millisecond, Max: 20 * time.Second, Factor: 1.5} // no jitter, so that a simulation replays
	job := retry.Job{Name: fmt.Sprint("read the idempotency keys of partition ", p.number), Logger: p.v.o.Logger, Pauses: pauses}
	defer job.Reset()
	for limit := int64(firstKeys); ctx.Err() == nil; {
		err := p.collectOnce(ctx, limit)
		if err != nil && !errors.Is(err, errTooMany) {
			_ = job.Wait(ctx, err)
			continue
		}
		job.Reset()
		switch {
		case errors.Is(err, errTooMany):
			p.dropKeys()
			limit *= 4
			p.awaitKeys(ctx, func() bool { return p.lookups.Load()*keysPerLookup >= limit })
		case p.keysExceed(1):
			return
		default: // when the filter is overfull, many of its keys may have expired
			if p.awaitKeys(ctx, func() bool { return p.keysExceed(2) }) {
				p.dropKeys()
			}
		}
	}
}

// awaitKeys waits for a condition that lookups make true. It returns false if ctx has ended.
func (p *partition[S]) awaitKeys(ctx context.Context, met func() bool) bool {
	for !met() {
		select {
		case <-p.lookedUp:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// keysExceed reports whether the filter has more than some times the keys that fit into it.
func (p *partition[S]) keysExceed(times int) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.keys.added > times*p.keys.bytesMax*8/keyBits
}

func (p *partition[S]) dropKeys() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = nil
	p.collecting = nil
	p.values.reserve(0)
}

// collectOnce builds the filter, unless the tables have more keys than a limit.
func (p *partition[S]) collectOnce(ctx context.Context, limit int64) error {
	// From now on, the keys of new transactions are added, too. So only those up to the window's floor
	// must come from the tables.
	p.mu.Lock()
	p.collecting = &keys{bytesMax: p.values.bytesMax / keysShare}
	for key := range p.recent.used {
		p.addKey(key)
	}
	floor := p.recent.floor
	p.mu.Unlock()
	for at := (txcontext.State{Mark: waltz.None}); at.Mark < floor; { // WaitFor may not know yet that the tables have stepped back
		err := p.v.tables.WaitFor(ctx, p.number, floor)
		if err == nil {
			at, err = p.ofTables(ctx, "")
		}
		if err != nil {
			return err
		}
	}
	const most = 1000 // so that nobody waits long for the lock
	batch := make([]string, 0, most)
	flush := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, key := range batch {
			p.addKey(key)
		}
		batch = batch[:0]
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	err := p.v.tables.EachKey(reading, p.number, func(key string) {
		if limit--; limit < 0 {
			stop()
			return
		}
		if batch = append(batch, key); len(batch) == most {
			flush()
		}
	})
	if limit < 0 {
		return errTooMany
	}
	if err != nil {
		return err
	}
	flush()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys, p.collecting = p.collecting, nil
	return nil
}

// done returns the transaction with a business key, or waltz.None if there is none up to the present
// position.
func (p *partition[S]) done(ctx context.Context, key string) (waltz.ID, error) {
	for {
		id, floor, known := p.remembers(key)
		if known {
			return id, nil
		}
		p.lookups.Add(1)
		parallel.Wake(p.lookedUp)
		// The window does not have the key. So the tables must know everything below the window.
		at, err := p.ofTables(ctx, key)
		if err != nil || at.Done != waltz.None || at.Mark >= floor {
			return at.Done, err
		}
		if err := p.v.tables.WaitFor(ctx, p.number, floor); err != nil {
			return waltz.None, err
		}
	}
}

// remembers returns the transaction with a business key, if the memory can tell. It also returns the
// floor of the window.
func (p *partition[S]) remembers(key string) (id, floor waltz.ID, known bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if id, used := p.recent.used[key]; used {
		return id, p.recent.floor, true
	}
	return waltz.None, p.recent.floor, p.keys != nil && !p.keys.used(key)
}
