package retention

import (
	"github.com/waltz-log/waltz/internal/objectstore"
)

// None is the limit that keeps everything, and the address of no archive.
const None = "none"

// Request is a change of a retention, as a user writes it. An empty field changes nothing.
type Request struct {
	Limit   string // a size such as 256MiB, an age such as 7d, or None
	Archive string // a folder, s3://BUCKET/PREFIX, or None
}

// Resolve returns the request with an absolute folder. If it can't be read, the error is an
// [ErrInvalid]. The address of a bucket is only checked when it is opened.
func (r Request) Resolve() (Request, error) {
	if r.Limit != "" {
		if _, err := parseLimit(r.Limit); err != nil {
			return r, err
		}
	}
	if r.Archive == "" || r.Archive == None {
		return r, nil
	}
	dir, isS3, err := objectstore.Parse(r.Archive)
	if err != nil {
		return r, invalidf("archive: %w", err)
	}
	if !isS3 {
		r.Archive = dir
	}
	return r, nil
}
