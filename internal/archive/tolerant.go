package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

// Tolerant returns a store whose reads fail with [ErrUnreadable] if only their object can't be read,
// as in Glacier or on a bad sector. Such an object then counts as damaged, so a check continues, and a
// repair replaces it. Don't use it where damage is given up: the object may come back.
func Tolerant(s objectstore.Store) objectstore.Store { return tolerant{s} }

// Tolerant returns the archive in a [Tolerant] store.
func (a *Archive) Tolerant() *Archive { return &Archive{store: Tolerant(a.store), dir: a.dir} }

type tolerant struct{ objectstore.Store }

func (s tolerant) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.read(ctx, name, func() error {
		data, err = s.Store.Get(ctx, name)
		return err
	})
	return data, err
}

func (s tolerant) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	return s.read(ctx, name, func() error { return s.Store.GetRange(ctx, name, offset, buf) })
}

// read blames the object if it fails twice, and the store works after each failure.
func (s tolerant) read(ctx context.Context, name string, try func() error) (err error) {
	for range 2 {
		err = try()
		explained := errors.Is(err, fs.ErrNotExist) || errors.Is(err, objectstore.ErrShort) || errors.Is(err, ErrUnreadable)
		if err == nil || explained || !s.works(ctx, name) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, err)
}

// works reports whether the store lists an object, and serves another one. Without the listing, a
// forbidden folder would look like an endless chain of damaged objects.
func (s tolerant) works(ctx context.Context, name string) bool {
	const lastDigits = 16 // so many names may differ only in their last character
	dir, _ := path.Split(name)
	if dir != "" {
		if names, _ := s.List(ctx, dir, name[:len(name)-1], lastDigits); !slices.Contains(names, name) {
			return false
		}
	}
	serves := func(other string) bool { return s.Store.GetRange(ctx, other, 0, make([]byte, 1)) == nil }
	return serves(HeadName) || serves(firstName)
}
