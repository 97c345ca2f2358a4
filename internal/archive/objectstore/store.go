// Package objectstore keeps named objects, in a folder or, with package s3, in a bucket. It does not
// know what they contain: packages backup and archive do.
package objectstore

import (
	"context"
	"errors"
)

// ErrShort means that an object ends before the end of the range that was asked for.
var ErrShort = errors.New("the object is too short")

// Store keeps objects. Names have slashes. All methods may be called concurrently, also by several
// processes. An object is durable when a method returns, and nobody ever sees a part of one. No
// method keeps a reference to data.
type Store interface {
	// Get returns an object. If there is none, the error wraps fs.ErrNotExist.
	Get(ctx context.Context, name string) ([]byte, error)
	// GetRange fills buf with the bytes of an object from offset on. buf is not empty. The error
	// can wrap fs.ErrNotExist or [ErrShort].
	GetRange(ctx context.Context, name string, offset int64, buf []byte) error
	// List returns the first limit names that begin with dir and sort after the name after, in the
	// order of their bytes. dir is empty or ends with a slash. Fewer names mean that no more exist.
	List(ctx context.Context, dir, after string, limit int) ([]string, error)
	// Create makes an object. If there is one already, it stays, and the error wraps fs.ErrExist.
	Create(ctx context.Context, name string, data []byte) error
	// Replace makes an object, or replaces it.
	Replace(ctx context.Context, name string, data []byte) error
	// Delete removes an object. A missing object is not an error. After a crash, it may be back.
	Delete(ctx context.Context, name string) error
	// String says where the store is. It has no secrets.
	String() string
}
