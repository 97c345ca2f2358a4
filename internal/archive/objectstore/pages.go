package objectstore

import (
	"context"
	"iter"
)

// PageNames is the number of names that S3 returns for one request.
const PageNames = 1000

// Pages returns all names that begin with dir and sort after the name after, in pages of up to size names.
// No page is empty. It ends after an error.
func Pages(ctx context.Context, s Store, dir, after string, size int) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		for last := after; ; {
			names, err := s.List(ctx, dir, last, size)
			if err != nil {
				yield(nil, err)
				return
			}
			if len(names) == 0 || !yield(names, nil) || len(names) < size {
				return
			}
			last = names[len(names)-1]
		}
	}
}
