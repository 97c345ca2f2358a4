package retention

import (
	"strings"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

// None is the limit that keeps everything, and the address of no archive.
const None = "none"

// Request is a change of a retention, as a user writes it. An empty field changes nothing.
type Request struct {
	Limit   string // a size such as 256MiB, an age such as 7d, both as in 256MiB,7d, or None
	Archive string // a folder, s3://BUCKET/PREFIX, or None
	Earlier string // the new address of an earlier archive
	// DropEarlier removes the earlier archives. It is refused while the log needs one.
	DropEarlier bool
	// LossMax is how many trimmed transactions may be given up because no archive has them. It
	// needs a new, empty Archive, or AllowHoles.
	LossMax int64
	// AllowHoles gives up only what no sound pack has, and not all that lies below it.
	AllowHoles bool
	Review     *Review // may be nil; a pointer keeps requests comparable
}

// Resolve returns the request with an absolute folder. If it can't be read, the error is an
// [ErrInvalid]. The address of a bucket is only checked when it is opened.
func (r Request) Resolve() (Request, error) {
	if r.Limit != "" {
		if _, err := parseLimit(r.Limit); err != nil {
			return r, err
		}
	}
	if r.LossMax < 0 {
		return r, invalidf("a loss of %d transactions can't be accepted: want 1 or more", r.LossMax)
	}
	if r.AllowHoles && r.LossMax == 0 {
		return r, invalidf("--allow-holes needs --accept-archive-loss: with 1, it shows what is lost")
	}
	var err error
	if r.Earlier, err = resolveAddress(r.Earlier); err != nil || r.Archive == None {
		return r, err
	}
	r.Archive, err = resolveAddress(r.Archive)
	return r, err
}

func resolveAddress(address string) (string, error) {
	if address == "" {
		return "", nil
	}
	if strings.HasPrefix(address, "~") {
		return address, invalidf("archive: no shell has expanded the ~ in the address: write the whole path")
	}
	dir, isS3, err := objectstore.Parse(address)
	switch {
	case err != nil:
		return address, invalidf("archive: %w", err)
	case isS3:
		return address, nil
	}
	return dir, nil
}
