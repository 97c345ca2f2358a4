package embedded

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// originKey is the key of the origin in the metadata. Earlier releases don't read it.
const originKey = "origin"

// origin is what the program that has created a log asks of all programs that open it. It is stored
// before the log's identity. So after a crash, any of them completes the log in the same way.
type origin struct {
	Retention string `json:"retention,omitempty"` // the first one
	Archive   string `json:"archive,omitempty"`
	Held      bool   `json:"held,omitempty"`
}

// originOf returns the origin of a log that is created with some options.
func originOf(o Options) origin {
	asked := origin{Held: o.Hold != nil}
	if o.NewRetention != "" {
		request, _ := o.retentionRequest().Resolve() // withDefaults has checked it
		asked.Retention = cmp.Or(request.Limit, o.NewRetention)
		asked.Archive = request.Archive
	}
	return asked
}

// loadOrigin reads the origin. Most logs have none, and get the zero value.
func loadOrigin(ctx context.Context, m metadata.Store) (stored origin, err error) {
	data, _, err := m.Get(ctx, originKey)
	if errors.Is(err, metadata.ErrNotFound) {
		return origin{}, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &stored)
	}
	if err != nil {
		return origin{}, fmt.Errorf("read how the log was created: %w", err)
	}
	return stored, nil
}

// save stores the origin. It replaces the one of an earlier attempt to create the log.
func (g origin) save(ctx context.Context, m metadata.Store) error {
	_, version, err := m.Get(ctx, originKey)
	switch {
	case errors.Is(err, metadata.ErrNotFound) && g == origin{}:
		return nil
	case errors.Is(err, metadata.ErrNotFound):
		version = metadata.Absent
	case err != nil:
		return err
	}
	data, err := json.Marshal(g)
	if err != nil {
		return err
	}
	_, err = m.Set(ctx, originKey, data, version)
	return err
}

// complete returns the options for a log that is still being created.
func (g origin) complete(o Options) Options {
	o.Retention = cmp.Or(o.Retention, g.Retention)
	o.Archive = cmp.Or(o.Archive, g.Archive)
	return o
}

// hold returns what holds back trimming, or nil.
func (g origin) hold(o Options) func(waltz.Partition) waltz.ID {
	if g.Held && o.Hold == nil {
		return func(waltz.Partition) waltz.ID { return 0 }
	}
	return o.Hold
}
