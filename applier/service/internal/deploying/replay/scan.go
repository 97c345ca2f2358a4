package replay

import (
	"context"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// Scan lets several checks share one read of the log, and one budget of memory. Whatever one reader reads is offered
// to all others. So the first one to finish does the work of those that have joined before.
type Scan struct {
	Memory
	Log    *waltz.Client
	Voids  void.Set      // no reader may apply these
	Recent *model.Recent // of the decoder, so that each transaction is parsed once

	readers []*Reader
}

// Reader gets each transaction once, in the order of its partition.
type Reader struct {
	Next map[waltz.Partition]waltz.ID
	Ends map[waltz.Partition]waltz.ID // they may be raised later

	scan  *Scan
	visit func(*waltz.Committed) error
	err   error // of visit, which is then not called again
}

// Join adds a reader that begins at the start of the log.
func (s *Scan) Join(ends map[waltz.Partition]waltz.ID, visit func(*waltz.Committed) error) *Reader {
	r := &Reader{Next: map[waltz.Partition]waltz.ID{}, Ends: ends, scan: s, visit: visit}
	s.readers = append(s.readers, r)
	return r
}

// Offer passes a transaction to the readers that need it next. A panic is the error of its reader, because an
// earlier check may refuse the program, and name the cause better.
func (s *Scan) Offer(c *waltz.Committed) {
	for _, r := range s.readers {
		end, reads := r.Ends[c.Partition]
		if reads && r.err == nil && c.ID == r.Next[c.Partition] && c.ID <= end {
			r.Next[c.Partition]++
			r.err = model.Recovered(func() error { return r.visit(c) })
		}
	}
}

// Finish reads what the reader still lacks, as far as the log has it. details are added to the lines on its progress.
func (r *Reader) Finish(ctx context.Context, details ...any) error {
	progress := Progress{Logger: r.scan.Logger.With(details...), Doing: "replaying the log"}
	for p, end := range r.Ends {
		progress.Total += int64(end + 1 - r.Next[p])
	}

	for _, p := range slices.Sorted(maps.Keys(r.Ends)) {
		if r.err != nil || r.Next[p] > r.Ends[p] {
			continue
		}
		for c, err := range r.scan.Log.Read(ctx, p, r.Next[p], r.Ends[p]) {
			if err != nil {
				return err
			}
			r.scan.Offer(&c)
			if r.err != nil {
				break
			}
			progress.Add(1)
		}
	}
	return r.err
}

// Leave ends the offers to a reader.
func (r *Reader) Leave() {
	r.scan.readers = slices.DeleteFunc(r.scan.readers, func(other *Reader) bool { return other == r })
}
