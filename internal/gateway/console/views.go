package console

import (
	"context"
	"net/http"
	"strconv"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/health"
)

type sourceJSON struct {
	Kind  string `json:"kind"`
	Title string `json:"title"`
}

func (c *console) sources(context.Context, *http.Request) (any, error) {
	return xslices.Map(c.Monitor.Sources(), func(s health.Source) sourceJSON { return sourceJSON{s.Kind(), s.Title()} }), nil
}

func (c *console) services(ctx context.Context, _ *http.Request) (any, error) {
	return c.Monitor.Declarations(ctx, checkPatience)
}

// source returns the source that the path of a request names.
func (c *console) source(r *http.Request) (health.Source, error) {
	all := c.Monitor.Sources()
	i, err := strconv.Atoi(r.PathValue("source"))
	if err != nil || i < 0 || i >= len(all) {
		return health.Source{}, problem.NotFound("the gateway has no such database or sink file")
	}
	return all[i], nil
}

func (c *console) views(ctx context.Context, r *http.Request) (any, error) {
	s, err := c.source(r)
	if err != nil {
		return nil, err
	}
	return c.Monitor.Inspect(ctx, s, checkPatience)
}
