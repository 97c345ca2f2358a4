package servicecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/waltz"
)

// Options say what to check. The zero value works.
type Options struct {
	// Service is the name of a service. Default: all.
	Service string
	// Version is a version of it. Default: the active one, and the later ones.
	Version int
	// Timeout limits each wait for the log or the database. Default: 10 s.
	Timeout time.Duration
	// Progress is called now and then with a line that says how far the check is. Default: none.
	Progress func(line string)
}

// ErrNoVersion means that the options select nothing that has tables.
var ErrNoVersion = errors.New("found no such service or version in the database")

// Run checks the services of a database. An error means that the check did not finish.
func Run(ctx context.Context, log *waltz.Client, survey *servicedb.Survey, o Options) (*Report, error) {
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	report := &Report{NotChecked: []string{}}
	for _, skipped := range survey.Skipped {
		report.leaveOut(CheckVersions, skipped.String())
	}
	for _, v := range survey.Versions {
		title := fmt.Sprintf("%s version %d", v.Service, v.Version)
		all := survey.Of(v.Service)
		retired := slices.ContainsFunc(all, func(other servicedb.Version) bool { return other.Serving && other.Version > v.Version })
		switch {
		case o.Service != "" && v.Service != o.Service, o.Version != 0 && v.Version != o.Version:
		case len(v.Marks) == 0:
			report.leaveOut(CheckVersions, title+": it has no high-water marks")
		case retired && o.Version == 0:
			report.NotChecked = append(report.NotChecked, title+": a later version is active; --version selects this one")
		default:
			result, err := checkVersion(ctx, log, &v, o)
			if err != nil {
				return nil, fmt.Errorf("the check of %s did not finish, so run it again: %w", title, err)
			}
			result.addRepair(all[len(all)-1].Version + 1)
			mayBeRepaired := v.Version < all[len(all)-1].Version || len(survey.Skipped) > 0
			if mayBeRepaired && len(result.Repair) > 0 {
				result.Repair = slices.Insert(result.Repair, 0, "A later version may already be the repair: look at waltz service status before you deploy another one.")
			}
			report.add(result)
			if others := log.Partitions() - len(v.Marks); others > 0 {
				text := fmt.Sprintf("%s: %d of the log's %d partitions, which this database does not have", title, others, log.Partitions())
				report.leaveOut(CheckPartitions, text)
			}
		}
	}
	if len(report.Versions) == 0 {
		return nil, ErrNoVersion
	}
	return report, nil
}

func checkVersion(ctx context.Context, log *waltz.Client, v *servicedb.Version, o Options) (Version, error) {
	out := Version{Service: v.Service, Version: v.Version, Repair: []string{}}
	err := viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		for _, m := range v.Marks {
			s := &subject{log: log, db: db, version: v, partition: m.Partition, options: o}
			result, err := checkPartition(ctx, s)
			if err != nil {
				return fmt.Errorf("partition %d: %w", m.Partition, err)
			}
			out.Partitions = append(out.Partitions, *result)
		}
		return nil
	})
	return out, err
}

func checkPartition(ctx context.Context, s *subject) (_ *Partition, err error) {
	if err := s.load(ctx); err != nil {
		return nil, err
	}
	out := &Partition{
		Partition: s.partition, HighWaterMark: s.mark.HighWaterMark, Verdict: s.fit.Verdict,
		MissingIDs: []waltz.ID{}, Repeats: []Repeat{}, Findings: []Finding{},
	}
	if s.fit.Verdict.Unfit() {
		out.add(Wrong, "%v", s.fit.Err)
	}
	if s.fit.Verdict.Foreign() {
		out.add(NotChecked, "its transactions and keys, because the database does not fit the log")
		return out, nil
	}
	count := newCounter(s)
	keys := newKeyCheck(s, out)
	defer func() { err = errors.Join(err, keys.sorter.Close()) }()
	signature := waltz.LockName(txn.ServiceLock).Text(s.version.Service)
	err = s.readLog(ctx, func(c *waltz.Committed) error {
		out.Transactions++
		signed := c.Took(signature)
		count.add(c, signed)
		return keys.add(c, signed)
	})
	if err == nil {
		err = keys.compare(ctx)
	}
	if err != nil {
		return nil, err
	}
	count.judge(out, keys.found, keys.lost)
	if s.letters+s.mark.Skipped > 0 {
		out.add(Note, "the tables are known to lack %s: %d dead or held, %d discarded, %d skipped",
			plural.Count(s.letters+s.mark.Skipped, "transaction"), s.mark.Open, s.letters-int64(s.mark.Open), s.mark.Skipped)
	}
	return out, nil
}
