package main

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// reportFlags are the flags of the reports over HTTP, for waltz gateway and waltz dev.
func reportFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSlice("report", nil, "report to serve at /v1/reports: NAME/VIEW or NAME/*, of a --sink or of a service in a --db; all for those of all sinks (default: none)")
	f.Int("report-feeds", reports.FeedsDefault, "maximum number of feeds of reports at a time; as many again are reserved for callers with few")
	f.Int("report-connections", reports.ConnectionsDefault, "maximum number of concurrent reads of each sink or service; one caller may use half of them")
	config.Check(f.Lookup("report-feeds"), between(1, 4_000))
	config.Check(f.Lookup("report-connections"), between(2, 1_000))
}

// servedReports is what --report has named.
type servedReports struct {
	selected *reports.Selection
	logger   *slog.Logger
	server   *reports.Server // nil before start
}

// selectReports checks --report against the sink files and databases of the flags.
func selectReports(cmd *cobra.Command, sources []health.Source, log *slog.Logger) (*servedReports, error) {
	from := reports.Sources{Logger: log}
	from.Reports, _ = cmd.Flags().GetStringSlice("report")
	if f := cmd.Flag("run-sinks"); f != nil {
		from.MoreSinks = f.Value.String() != ""
	}
	for _, source := range sources {
		if source.Sink == "" {
			from.Databases = append(from.Databases, source.DB)
			continue
		}
		s, err := readSink(source.Sink, sinkDefaults())
		if err != nil {
			return nil, fmt.Errorf("--sink: %w", err)
		}
		from.Sinks = append(from.Sinks, savedSink{s, source.Sink})
	}
	selected, err := reports.Select(cmd.Context(), from)
	if err != nil {
		return nil, usagef("--report %w", err)
	}
	return &servedReports{selected: selected, logger: log}, nil
}

// savedSink is a sink whose file may be changed and rebuilt while the gateway runs.
type savedSink struct {
	*sinks.Sink
	path string
}

// SavedColumnTypes implements viewread.File.
func (s savedSink) SavedColumnTypes() map[string]map[string]string {
	saved, err := sinks.Load(s.path, sinkDefaults())
	if err != nil || saved.Name() != s.Name() {
		return nil
	}
	return saved.ColumnTypes()
}

// start opens the server, with the timeouts of the gateway. The caller closes it.
func (r *servedReports) start(cmd *cobra.Command, client *waltz.Client, like gateway.Options) *reports.Server {
	o := reports.Options{Timeout: like.Timeout, Stop: like.Stop, Logger: r.logger}
	o.FeedsMax, _ = cmd.Flags().GetInt("report-feeds")
	o.Connections, _ = cmd.Flags().GetInt("report-connections")
	r.server = reports.New(client, r.selected, o)
	return r.server
}
