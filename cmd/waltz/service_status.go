package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

func newServiceStatus() *command {
	cmd := newCommand(runServiceStatus, &cobra.Command{
		Use:   "status [NAME]",
		Short: "Print the services of a database, with their versions and instances",
		Long: `Print the versions of a service, or of all services of a database. The command changes
nothing. With --log, it also prints how many transactions each version lacks, or why
the version can't continue with that log. Then come the instances that have reported,
and the findings of waltz status.

  ACTIVE   the version has the fixed names for SQL readers. Without such names, it is
           the highest version that has served and that the fence has admitted last,
           unless it was stopped while a lower one kept serving
  SERVED   the version has once caught up without dead letters`,
		Example: `  waltz service status --db postgres://app@localhost/app
  waltz service status seats --db sqlite:///var/tmp/seats.db --log waltz://127.0.0.1:7171`,
		Args: cobra.MaximumNArgs(1),
	})
	dbFlags(cmd)
	optionalLogFlags(cmd)
	detailFlags(cmd)
	skipFlag(cmd)
	return cmd
}

type serviceStatus struct {
	Versions  []serviceVersionJSON `json:"versions"`
	LogEnds   []waltz.ID           `json:"log_ends"` // the last transaction of each partition; null without --log
	Instances []instanceJSON       `json:"instances"`
	Verdict   health.Verdict       `json:"verdict"`
}

type instanceJSON struct {
	heartbeat.Beat
	AgeMS    int64  `json:"age_ms"`
	Obstacle string `json:"obstacle,omitempty"` // why it can't decide
}

type serviceVersionJSON struct {
	Service    string            `json:"service"`
	Version    int               `json:"version"`
	Place      string            `json:"place"`
	Active     bool              `json:"active"`
	Served     bool              `json:"served"`
	FixedNames []string          `json:"fixed_names"`
	Tables     []string          `json:"tables"`
	LogID      string            `json:"log_id"`
	Partitions []serviceMarkJSON `json:"partitions"`
	Verdict    viewfit.Verdict   `json:"verdict,omitempty"` // as in waltz view check
	Unfit      string            `json:"unfit,omitempty"`   // why it can't continue with the log
}

type serviceMarkJSON struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"`
	Behind        *int64          `json:"behind"` // null without --log, and unless it fits the log
	Dead          int             `json:"dead"`
	Skipped       int64           `json:"skipped"`
	Stopped       bool            `json:"stopped"`
	ErrorCode     string          `json:"error_code,omitempty"`
}

func runServiceStatus(ctx context.Context, cmd *invocation, args []string) error {
	subject := statusSubject{
		log: cmd.log, sources: []health.Source{{DB: cmd.db}},
		parts: []string{health.PartViews, health.PartReactions, health.PartServices},
		keep:  func(f health.Finding) bool { return f.ConcernsService(strings.Join(args, "")) },
	}
	return withVerdict(ctx, cmd, subject, func(ctx context.Context, verdict func() health.Verdict) error {
		return showServices(ctx, cmd, args, verdict)
	})
}

func showServices(ctx context.Context, cmd *invocation, args []string, verdict func() health.Verdict) error {
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return err
	}
	versions := survey.Versions
	if len(args) > 0 {
		versions = survey.Of(args[0])
		if len(versions) == 0 {
			return noService(cmd, args[0])
		}
	}
	out := serviceStatus{Versions: []serviceVersionJSON{}, Instances: []instanceJSON{}}
	for i := range versions {
		out.Versions = append(out.Versions, toServiceVersionJSON(&versions[i]))
	}
	instances, _ := servicedb.InstancesOf(ctx, versions) // the verdict has the error
	logID := ""
	if cmd.log == "" {
		err = out.addFits(ctx, cmd, nil, versions)
	} else {
		err = onLog(ctx, cmd, func(c *waltz.Client) (err error) {
			logID = c.LogID()
			if out.LogEnds, err = logscan.Ends(ctx, c); err != nil {
				return err
			}
			return out.addFits(ctx, cmd, c, versions)
		})
	}
	if err != nil {
		return err
	}
	for _, b := range instances.Beats {
		out.Instances = append(out.Instances, instanceJSON{Beat: b, AgeMS: b.Age.Milliseconds(), Obstacle: health.Obstacle(b, logID)})
	}
	out.Verdict = verdict()
	return printResult(cmd, out, out.print)
}

func toServiceVersionJSON(v *servicedb.Version) serviceVersionJSON {
	out := serviceVersionJSON{
		Service: v.Service, Version: v.Version, Place: v.Place.Name, Active: v.Active, Served: v.Served,
		FixedNames: jsonList(v.ReadableNames()), Tables: relationNames(v.Relations), Partitions: []serviceMarkJSON{},
	}
	for _, m := range v.Marks {
		out.LogID = m.LogID
		out.Partitions = append(out.Partitions, serviceMarkJSON{
			Partition: m.Partition, HighWaterMark: m.HighWaterMark, Dead: m.Open, Skipped: m.Skipped, Stopped: m.Stopped, ErrorCode: m.Code,
		})
	}
	return out
}

// addFits fills in whether the versions fit the log, and how far they are behind. c may be nil.
func (out *serviceStatus) addFits(ctx context.Context, cmd *invocation, c *waltz.Client, versions []servicedb.Version) error {
	for i := range versions {
		results, err := versions[i].Fit(ctx, c)
		if err != nil {
			return err
		}
		if worst := viewfit.Worst(results); c != nil && worst.Verdict == viewfit.Unknown {
			fmt.Fprintf(cmd.stderr, "the log did not answer: %s\n", worst.Err)
		}
		out.Versions[i].setFit(results)
	}
	return nil
}

func (v *serviceVersionJSON) setFit(results []viewfit.Result) {
	if misfit, found := viewfit.Misfit(results); found {
		v.Verdict = misfit.Verdict
		v.Unfit = misfit.Err.Error()
	} else if len(results) > 0 {
		v.Verdict = viewfit.Worst(results).Verdict
	}
	for _, r := range results {
		i := slices.IndexFunc(v.Partitions, func(m serviceMarkJSON) bool { return m.Partition == r.Partition })
		if i >= 0 && r.Verdict == viewfit.Fits {
			v.Partitions[i].Behind = &r.Behind
		}
	}
}

func (out *serviceStatus) print(to io.Writer) error {
	if len(out.Versions) == 0 {
		_, err := fmt.Fprintln(to, "the database has no service")
		return err
	}
	w := newTable(to)
	fmt.Fprintln(w, "SERVICE\tVERSION\tIN\tACTIVE\tSERVED\tTRANSACTIONS\tBEHIND\tDEAD")
	var notes []string
	for _, v := range out.Versions {
		about := fmt.Sprintf("%s version %d", v.Service, v.Version)
		var transactions, behind int64
		dead, known := 0, out.LogEnds != nil
		for _, m := range v.Partitions {
			transactions += int64(m.HighWaterMark + 1)
			dead += m.Dead
			if m.Behind == nil {
				known = false
			} else {
				behind += *m.Behind
			}
			if m.Stopped {
				notes = append(notes, fmt.Sprintf("%s has stopped in partition %d, before transaction %d (%s)", about, m.Partition, m.HighWaterMark+1, cmp.Or(m.ErrorCode, "no error code")))
			}
		}
		lag := fmt.Sprint(behind)
		if !known {
			lag = "?"
		}
		if v.Verdict == viewfit.OtherLog {
			notes = append(notes, fmt.Sprintf("%s follows another log, %s", about, v.LogID))
		} else if v.Verdict.Unfit() {
			notes = append(notes, fmt.Sprintf("%s can't continue (%s): %s", about, v.Verdict, oneLine(v.Unfit)))
		}
		if len(v.FixedNames) > 0 {
			notes = append(notes, fmt.Sprintf("%s has the fixed names %s", about, strings.Join(v.FixedNames, ", ")))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%d\t%s\t%d\n", v.Service, v.Version, strings.TrimPrefix(v.Place, "the "), yesNo(v.Active), yesNo(v.Served), transactions, lag, dead)
	}
	for _, note := range notes {
		fmt.Fprintln(w, note)
	}
	if len(out.Instances) > 0 {
		fmt.Fprintln(w, "\nSERVICE\tVERSION\tINSTANCE\tRELEASE\tFENCE\tSTATE")
	}
	for _, i := range out.Instances {
		state := cmp.Or(i.Obstacle, "ready")
		if i.Held {
			state += ", with HoldReactions"
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%d\t%s\n", i.Name, i.Version, oneLine(i.Instance), oneLine(i.Release), i.Fence, state)
	}
	return w.Flush()
}
