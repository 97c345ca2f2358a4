package project

import (
	"sync"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// offers are the rows that decisions have loaded since a partition's last batch began. Their
// transactions will change most of them.
type offers struct {
	mu    sync.Mutex
	all   []model.Loaded
	bytes int
}

// offersBytesMax is enough for the decisions of many batches.
const offersBytesMax = 1 << 20

// Offer gives the cache rows that were read from the tables. Nobody may change them afterwards.
func (c *Cache) Offer(p waltz.Partition, l model.Loaded) {
	bytes := 0
	for _, key := range l.Keys {
		bytes += sizeOf(key, l.Rows[key])
	}
	limit := min(c.bytesMax, offersBytesMax)
	if bytes == 0 || bytes > limit {
		return
	}
	o := &c.offers[p]
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.bytes+bytes > limit { // probably another instance applies the batches
		o.all = nil
		o.bytes = 0
	}
	o.all = append(o.all, l)
	o.bytes += bytes
}

func (o *offers) take() []model.Loaded {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.all
	o.all = nil
	o.bytes = 0
	return all
}

// accept adds those loaded rows that are still right. They were read after the last batch, or right before
// it if that has not written them.
func (c *Cache) accept(rows *cachedRows, l model.Loaded) {
	current := l.At == rows.after
	if !current && l.At != rows.before {
		return
	}
	for _, key := range l.Keys {
		id := model.RowID{Of: &l.Table.Subject, Key: key}
		if _, written := rows.written[id]; current || !written {
			c.put(rows, id, l.Rows[key])
		}
	}
}
