package console

import (
	"context"
	"net/http"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// report has the first rows of a sink's table or SQL view.
type report struct {
	Columns []string    `json:"columns"`
	Rows    [][]*string `json:"rows"`
	More    bool        `json:"more"`
	Export  string      `json:"export"` // the command that prints all
}

const rowsMax = 20

func (c *console) rows(ctx context.Context, r *http.Request) (any, error) {
	source, err := c.source(r)
	if err != nil {
		return nil, err
	}
	if source.Sink == "" {
		return nil, problem.NotFound("only a sink file has reports")
	}
	sink, err := source.Load()
	if err != nil {
		return nil, err
	}
	if err := viewdb.Find(sink.DB()); err != nil {
		return nil, err
	}
	table := r.URL.Query().Get("table")
	head, err := sink.(sinkfile.Sink).Head(ctx, table, rowsMax+1)
	if err != nil {
		return nil, err
	}
	out := report{Columns: head.Columns, More: len(head.Rows) > rowsMax, Export: c.Monitor.Addressed(source, sink).Command("export") + " --table " + shell.Quote(table)}
	for _, row := range head.Rows[:min(len(head.Rows), rowsMax)] {
		cells := make([]*string, len(row))
		for i, cell := range row {
			if !cell.Null {
				cells[i] = new(health.Shortened(cell.Text))
			}
		}
		out.Rows = append(out.Rows, cells)
	}
	return out, nil
}
