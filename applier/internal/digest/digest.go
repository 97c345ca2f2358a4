// Package digest identifies a set of open dead letters by one number: the sum of [Of] over their
// transactions. The digest of no letters is 0.
//
// As long as a database only moves forward, its mark and epoch say which letters are open. After it
// has lost commits, it can reach the same mark and epoch again with other letters. So whoever
// remembers letters compares their digest, too. A digest is never stored.
package digest

import (
	"context"

	"github.com/waltz-log/waltz/waltz"
)

// Of returns what one letter adds to a digest. It is above 0. The three primes keep each product
// within 63 bits, and make sets with the same sum of IDs differ.
func Of(id waltz.ID) int64 {
	a := int64(id) % 2147483647 * 1103515245 % 2147483647
	b := int64(id) % 2147483629 * 1664525013 % 2147483629
	return a*b%2147483587 + 1
}

// SQL is the aggregate that computes the digest of the rows l of waltz_dead_letters, in every database.
const SQL = `coalesce(sum((l.transaction_id % 2147483647 * 1103515245 % 2147483647) * (l.transaction_id % 2147483629 * 1664525013 % 2147483629) % 2147483587 + 1), 0)`

// Known reports whether a driver has given the digest of some open letters. An application's own
// driver may leave it at 0.
func Known(open int, digest int64) bool { return open == 0 || digest != 0 }

type wantedKey struct{}

// Want returns a context whose snapshots have a digest. Others have none, because it costs a scan of
// the letters.
func Want(ctx context.Context) context.Context { return context.WithValue(ctx, wantedKey{}, true) }

// Wanted reports whether a context comes from [Want].
func Wanted(ctx context.Context) bool { return ctx.Value(wantedKey{}) != nil }
