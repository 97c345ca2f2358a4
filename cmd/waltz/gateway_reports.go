package main

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/sinks"
)

// addReportFlags adds the flags of the reports over HTTP.
func (flags *httpFlags) addReportFlags(cmd *command) {
	f := cmd.Flags()
	f.StringSliceVar(&flags.report, "report", nil, "report to serve at /v1/reports: NAME/VIEW or NAME/*, of a --sink or of a service in a --db; all for those of all sinks (default: none)")
	f.IntVar(&flags.reportFeeds, "report-feeds", reports.FeedsDefault, "maximum number of feeds of reports at a time; as many again are reserved for callers with few")
	f.IntVar(&flags.reportConnections, "report-connections", reports.ConnectionsDefault, "maximum number of concurrent reads of each sink or service; one caller may use half of them")
	config.Check(f.Lookup("report-feeds"), between(1, 4_000))
	config.Check(f.Lookup("report-connections"), between(2, 1_000))
}

// selectReports checks --report against the sink files and databases of the flags.
func (flags *httpFlags) selectReports(ctx context.Context, sources []health.Source, log *slog.Logger) (*reports.Selection, error) {
	from := reports.Sources{Logger: log, Reports: flags.report, MoreSinks: flags.runSinks != ""}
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
	selected, err := reports.Select(ctx, from)
	if err != nil {
		return nil, usagef("--report %w", err)
	}
	return selected, nil
}

// savedSink is a sink whose file may be changed and rebuilt while the gateway runs.
type savedSink struct {
	*sinks.Sink
	path string
}

// SavedDeclarations implements viewread.File.
func (s savedSink) SavedDeclarations() *sinks.Declarations {
	saved, err := sinks.Load(s.path, sinkDefaults())
	if err != nil || saved.Name() != s.Name() {
		return nil
	}
	return saved.Declarations()
}

// SavedCoverage implements viewread.File.
func (s savedSink) SavedCoverage() *sinks.Coverage {
	saved, err := sinks.Load(s.path, sinkDefaults())
	if err != nil || saved.Name() != s.Name() {
		return nil
	}
	return saved.Coverage()
}
