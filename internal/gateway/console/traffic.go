package console

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/waltz"
)

// traffic has counters of the whole log. The page makes rates from two of them.
type traffic struct {
	At      int64                       `json:"at_ms"`
	Marks   []*waltz.ID                 `json:"marks"` // by partition; null if its server does not answer
	Servers map[string]adminrpc.Traffic `json:"servers"`
	Lacking string                      `json:"lacking,omitempty"` // why there are no servers
}

// sampleMax is how long a sample waits for a server. The others must not wait long for one that is frozen.
const sampleMax = 2 * time.Second

func (c *console) traffic(ctx context.Context, _ *http.Request) (any, error) {
	t := traffic{At: time.Now().UnixMilli(), Marks: health.Marks(ctx, c.Client)} // first, because it makes the client connect
	ctx, cancel := context.WithTimeout(ctx, sampleMax)
	defer cancel()
	var err error
	switch t.Servers, err = c.Observer.Traffic(ctx, c.Client.LogID()); {
	case errors.Is(err, adminrpc.ErrNoRole):
		t.Lacking = "Needs the role admin"
	case err != nil:
		t.Lacking = "No server answers"
	}
	return t, nil
}
