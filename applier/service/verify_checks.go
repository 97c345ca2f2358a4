package service

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// VerifiedCheck is the result of a check beside the replay of the declared tables, such as that of a report.
type VerifiedCheck struct {
	Name      string   `json:"name"`
	Problems  []string `json:"problems,omitempty"`
	Remedies  []string `json:"remedies,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"` // what it could not judge, with the reason
}

// reportPrefix begins the name of the check of a report.
const reportPrefix = "report "

const (
	checkOwnSQL   = "own-sql"
	checkFollowed = "followed-kinds"
)

// problemsShown limits the lines of a check in the text of a verification.
const problemsShown = 50

// Add makes a further check part of the verdict.
func (v *Verification) Add(check VerifiedCheck) {
	v.Checks = append(v.Checks, check)
	v.Equal = v.Equal && len(check.Problems) == 0
	for _, reason := range check.Unchecked {
		v.leaveOut(check.Name, check.Name+": "+reason)
	}
}

// AddSQL makes the result of [VerifySQL] part of the verdict.
func (v *Verification) AddSQL(result *verify.Result) {
	v.Unchecked = slices.DeleteFunc(v.Unchecked, func(text string) bool { return slices.Contains(v.ownSQL, text) })
	v.Incomplete = slices.DeleteFunc(v.Incomplete, func(name string) bool { return name == checkOwnSQL })

	v.Unresolved = slices.DeleteFunc(v.Unresolved, func(name string) bool { return strings.HasPrefix(name, verdicts.TablePrefix) })
	v.Unresolved = append(v.Unresolved, result.Unresolved...)

	check := VerifiedCheck{Name: checkOwnSQL}
	for _, t := range result.Tables {
		for _, difference := range t.Differences {
			check.Problems = append(check.Problems, fmt.Sprintf("table %s: %s", t.Name, difference))
		}
		if len(t.Unchecked) > 0 {
			check.Unchecked = append(check.Unchecked, fmt.Sprintf("the columns %s of the table %s", strings.Join(t.Unchecked, ", "), t.Name))
		}
	}
	if err := result.Err(); err != nil {
		check.Remedies = []string{err.Error()}
	}
	v.Add(check)
}

// addFollowed adds a check if the log contradicts a followed name. A replay makes the same mistake as the tables.
func (v *Verification) addFollowed(ctx context.Context, c candidate, record *registry.Record) error {
	if !slices.ContainsFunc(c.program.Kinds, func(k *model.Kind) bool { return k.Follows }) {
		return nil
	}
	catalog, err := contract.Load(ctx, c.log)
	if err != nil {
		return err
	}

	problems, err := preflight.Misspelled(ctx, c.forChecks(), record, catalog)
	for _, conflict := range catalog.Conflicts() {
		if conflict.Sort == contract.UnwrittenField && conflict.Reader == c.name {
			problems = append(problems, conflict.String())
		}
	}
	if len(problems) > 0 {
		v.Add(VerifiedCheck{Name: checkFollowed, Problems: problems})
	}
	return err
}

// addReports compares each report with its SELECT.
func (v *Verification) addReports(ctx context.Context, c candidate) {
	site := &report.Site{
		Service: c.name, Program: c.program, Partitions: c.partitioner.Count, Dialect: anydb.Of(c.options.Database).Dialect,
		OpenDB: func() (*sql.DB, error) { return c.openOwnVersion(ctx) }, Logger: c.logger,
	}

	for _, r := range c.program.Reports {
		check := VerifiedCheck{Name: reportPrefix + r.Name}
		if wrong, err := r.Query.(report.Query).Compare(ctx, site, r); err != nil {
			check.Unchecked = []string{err.Error()}
		} else if wrong > 0 { // the output may go to a pipeline's log, so it has no values
			check.Problems = []string{"the report differs from its SELECT in at least " + plural.Count(wrong, "row") + ", which Report.Verify shows"}
			check.Remedies = []string{"Deploy the service with a higher Options.Version, which fills it again."}
		}
		v.Add(check)
	}
}

// lines returns nothing for a check that has not run.
func (c VerifiedCheck) lines() []string {
	if len(c.Problems) == 0 && len(c.Unchecked) > 0 {
		return nil
	}
	if len(c.Problems) == 0 {
		return []string{c.Name + ": ok"}
	}

	shown := slices.Clone(c.Problems[:min(len(c.Problems), problemsShown)])
	if more := len(c.Problems) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("and %d more, which the JSON lists", more))
	}
	return []string{c.Name + ": WRONG\n  " + strings.Join(append(shown, c.Remedies...), "\n  ")}
}
