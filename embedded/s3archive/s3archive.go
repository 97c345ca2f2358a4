// Package s3archive lets an embedded log keep its archive in S3, or in a compatible store. It is a
// package of its own, so that other programs don't link the S3 library. Most programs start with
// package [txcontext], [sinks] or [applier/service].
//
//	o := embedded.Options{Dir: "/var/lib/ledger", Retention: "50GiB", Archive: "s3://archives/ledger"}
//	o.Server.OpenArchive = s3archive.Open
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package s3archive

import (
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
)

// Open opens the archive in a folder, or at s3://BUCKET/PREFIX. It sends no request.
//
// For a store other than Amazon's, add ?endpoint=https://HOST:PORT, or set AWS_ENDPOINT_URL. The
// credentials are in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or come from a profile or a role,
// as for waltz backup. The region is in AWS_REGION.
func Open(address string) (objectstore.Store, error) { return s3.Open(address) }
