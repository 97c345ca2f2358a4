package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/applier/internal/servicestats"
	"github.com/waltz-log/waltz/internal/base/gauges"
)

// ofReports are the metrics that each report of a service has.
var ofReports = []series[servicestats.Report]{
	{
		ofService("report_broken", "1 while the report is broken, or its fill fails.", "report"), prometheus.GaugeValue,
		func(s servicestats.Report) float64 { return gauges.OneIf(s.Broken != "") },
	},
	{
		ofService("report_filling", "1 until a new or changed report is filled.", "report"), prometheus.GaugeValue,
		func(s servicestats.Report) float64 { return gauges.OneIf(s.Filling) },
	},
	{
		ofService("report_seconds_total", "Time of the report's statements in the batches of this instance.", "report"), prometheus.CounterValue,
		func(s servicestats.Report) float64 { return s.Took.Seconds() },
	},
}
