package gateway

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"slices"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed openapi.yaml
var openAPIYAML string

func openAPIJSON() ([]byte, error) { return yaml.YAMLToJSON([]byte(openAPIYAML)) }

func (g *gateway) describeAPI(c *call) error {
	body, err := g.openAPI()
	if err != nil {
		return err
	}
	if prefix := c.caller.Prefix; prefix != "" { // the URL of the server
		body = bytes.Replace(body, []byte(`"url": "/"`), appendText(nil, `"url": `, prefix), 1)
	}
	c.send(body)
	return nil
}

func (g *gateway) describeLog(c *call) error {
	type limits struct {
		DataBytes           int64 `json:"data_bytes"`
		Locks               int   `json:"locks"`
		RequestBytes        int64 `json:"request_bytes"`
		RequestTransactions int   `json:"request_transactions"`
	}
	l := g.client.Limits()
	return c.answer(struct {
		LogID      string `json:"log_id"`
		Name       string `json:"name"`
		Partitions int    `json:"partitions"`
		Limits     limits `json:"limits"`
	}{g.client.LogID(), g.client.Name(), g.client.Partitions(), limits{l.DataBytesMax, l.LocksMax, g.bodyBytesMax(), transactionsMax}})
}

func (g *gateway) kinds(c *call) error {
	ctx, cancel := g.waiting(c)
	defer cancel()
	all, err := g.names.Ask(ctx)
	if err != nil {
		return err
	}
	type kind struct {
		Kind   string       `json:"kind"`
		Header waltz.Header `json:"header"`
	}
	kinds := make([]kind, 0, len(all))
	for header, name := range all {
		if _, hidden := g.o.Kinds.headers[name]; !hidden {
			kinds = append(kinds, kind{name, header})
		}
	}
	for header, name := range g.o.Kinds.names {
		kinds = append(kinds, kind{name, header})
	}
	slices.SortFunc(kinds, func(a, b kind) int { return cmp.Compare(a.Kind, b.Kind) })
	return c.answer(map[string][]kind{"kinds": kinds})
}

func (g *gateway) partitionOf(c *call) error {
	if !c.query.Has("key") {
		return problem.Invalid("the parameter key is missing: write /v1/partition-of?key=account:42")
	}
	return c.answer(map[string]waltz.Partition{"partition": g.client.PartitionFor(c.query.Get("key"))})
}

// marksWait is how long the marks of all partitions wait for a server that does not answer.
const marksWait = 2 * time.Second

func (g *gateway) highWaterMarks(c *call) error {
	ctx, cancel := context.WithTimeout(c.r.Context(), min(marksWait, g.o.Timeout))
	defer cancel()
	marks, stamps := g.client.ReportedEnds(ctx)
	c.send(appendMarks(nil, g.client.Partitions(), marks, stamps))
	return nil
}

func (g *gateway) highWaterMark(c *call) error {
	ctx, cancel := g.waiting(c)
	defer cancel()
	ends, err := g.client.Ends(ctx, c.partition)
	if err == nil {
		c.send(append(appendMark(nil, c.partition, ends[0].ID, ends[0].Stamp), '}'))
	}
	return err
}
