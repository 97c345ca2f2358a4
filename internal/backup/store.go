package backup

import "context"

// Store keeps the objects of one backup. Names have slashes. All methods may be called
// concurrently, also by several processes. An object is durable when a method returns, and nobody
// ever sees a part of one. No method keeps a reference to data.
type Store interface {
	// Get returns an object. If there is none, the error wraps fs.ErrNotExist.
	Get(ctx context.Context, name string) ([]byte, error)
	// Create makes an object. If there is one already, it stays, and the error wraps fs.ErrExist.
	Create(ctx context.Context, name string, data []byte) error
	// Replace makes an object, or replaces it.
	Replace(ctx context.Context, name string, data []byte) error
	// String says where the store is. It has no secrets.
	String() string
}
