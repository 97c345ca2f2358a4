package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
)

// printer prints the results, either each one at once or all as one table at the end.
type printer struct {
	out            io.Writer
	bench, details bool
	appends, reads []string
}

func (p *printer) append(l load, partitions int, f logbench.AppendFigures) {
	flushes := math.NaN()
	if f.FdatasyncsPerSec != nil {
		flushes = *f.FdatasyncsPerSec
	}
	cpu, details := 0.0, fmt.Sprintf("  fdatasync %.3f ms; CPU us/tx:", f.FdatasyncP50)
	for _, name := range slices.Sorted(maps.Keys(f.CPUMicrosOf)) {
		cpu += f.CPUMicrosOf[name]
		details += fmt.Sprintf(" %s %.2f", name, f.CPUMicrosOf[name])
	}
	if p.bench {
		fmt.Fprintf(p.out, "BenchmarkAppend/inflight=%d/partitions=%d %d %.0f ns/op %.0f tx/s %.0f p50-ns %.0f p99-ns %.0f fdatasync/s %.3f cpu-us/tx\n",
			l.inflight, partitions, f.Transactions, 1e9/max(f.TxPerSec, 1), f.TxPerSec, f.P50*1e6, f.P99*1e6, flushes, cpu)
		return
	}
	row := fmt.Sprintf("%d\t%d\t%.0f\t%d\t%.3f\t%.3f\t%.2f\t%.0f\t%.2f\t%d\t",
		l.inflight, partitions, f.TxPerSec, f.Conflicts, f.P50, f.P99, f.P50/max(f.FdatasyncP50, 1e-9), flushes, cpu, l.locks)
	if p.details {
		row += details
	}
	p.appends = append(p.appends, row)
}

func (p *printer) read(partitions int, f logbench.ReadFigures) {
	if p.bench {
		fmt.Fprintf(p.out, "BenchmarkRead/partitions=%d %d %.1f ns/op %.0f records/s %.1f MB/s %.3f cpu-us/record\n",
			partitions, f.Records, 1e9/max(f.RecordsPerSec, 1), f.RecordsPerSec, f.MBPerSec, f.CPUMicrosPerRecord)
		return
	}
	p.reads = append(p.reads, fmt.Sprintf("%d\t%d\t%.0f\t%.1f\t%.2f\t", partitions, f.Records, f.RecordsPerSec, f.MBPerSec, f.CPUMicrosPerRecord))
}

func (p *printer) flush() error {
	if p.bench {
		return nil
	}
	return errors.Join(
		printTable(p.out, "append: in flight\tpartitions\ttx/s\tconflicts\tp50 ms\tp99 ms\tp50 / fdatasync\tfdatasyncs/s\tCPU us/tx\tlocks\t", p.appends),
		printTable(p.out, "read: partitions\trecords\trecords/s\tMB/s\tCPU us/record\t", p.reads),
	)
}

func printTable(out io.Writer, head string, rows []string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "%s\n%s\n", head, strings.Join(rows, "\n"))
	return w.Flush()
}
