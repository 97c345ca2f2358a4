package servicecheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// Report is the result of a check.
type Report struct {
	Versions   []Version `json:"versions"`
	NotChecked []string  `json:"not_checked"` // versions and places, each with the reason
	// Incomplete names the checks that could not check, including those of the partitions.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Version is the result for one version of a service.
type Version struct {
	Service    string      `json:"service"`
	Version    int         `json:"version"`
	Partitions []Partition `json:"partitions"`
	Repair     []string    `json:"repair"` // what to do, step by step
}

// Partition is the result for one partition.
type Partition struct {
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"`
	Verdict       viewfit.Verdict `json:"verdict"`
	Transactions  int64           `json:"transactions"` // that were read from the log
	Missing       int64           `json:"missing"`      // at least so many were never applied
	MissingIDs    []waltz.ID      `json:"missing_ids"`  // the first of those that have an idempotency key
	Repeated      int64           `json:"repeated"`     // commits of the service with the key of an earlier one
	Repeats       []Repeat        `json:"repeats"`      // the first of those, by key
	Findings      []Finding       `json:"findings"`
}

// Repeat is a transaction with the idempotency key of an earlier one.
type Repeat struct {
	Key   string   `json:"key"`
	First waltz.ID `json:"first"`
	Again waltz.ID `json:"again"`
}

// Finding is a sentence for people.
type Finding struct {
	Level Level  `json:"level"`
	Text  string `json:"text"`
	Check string `json:"check,omitempty"` // the name of the check, if it has no certain result
}

// The checks that may have no result.
const (
	CheckCount      = "count"
	CheckExpired    = "expired-keys"
	CheckTrimmed    = "trimmed"
	CheckPartitions = "other-partitions"
	CheckVersions   = "other-versions"
)

// Level says how certain a finding is.
type Level string

// The levels.
const (
	Wrong      Level = "wrong"
	Unsure     Level = "unsure" // it looks like a gap, but may have a harmless cause
	NotChecked Level = "not_checked"
	Note       Level = "note"
)

// The limits for the missing and for the repeated transactions of a partition.
const (
	listedMax = 1000 // in its lists
	namedMax  = 20   // in its findings
)

// leaveOut notes a version or a place that should be checked, and can't be.
func (r *Report) leaveOut(check, text string) {
	r.NotChecked = append(r.NotChecked, text)
	r.Incomplete = xslices.AppendNew(r.Incomplete, check)
}

func (r *Report) add(v Version) {
	r.Versions = append(r.Versions, v)
	for _, p := range v.Partitions {
		for _, f := range p.Findings {
			if f.Check != "" {
				r.Incomplete = xslices.AppendNew(r.Incomplete, f.Check)
			}
		}
	}
}

// Has reports whether a partition of any version has a finding of a level.
func (r *Report) Has(level Level) bool {
	return slices.ContainsFunc(r.Versions, func(v Version) bool { return v.Has(level) })
}

// Has reports whether a partition has a finding of a level.
func (v *Version) Has(level Level) bool {
	return slices.ContainsFunc(v.Partitions, func(p Partition) bool {
		return slices.ContainsFunc(p.Findings, func(f Finding) bool { return f.Level == level })
	})
}

// addRepair says what to do about the findings. next is an unused version of the service.
func (v *Version) addRepair(next int) {
	rebuild := fmt.Sprintf("deploy the service with Options.Version %d, which builds new tables from the log.", next)
	switch {
	case slices.ContainsFunc(v.Partitions, func(p Partition) bool { return p.Verdict == viewfit.OtherLog }):
		v.Repair = append(v.Repair, "Check the addresses of the log and the database. If they are right, "+rebuild)
	case slices.ContainsFunc(v.Partitions, func(p Partition) bool { return p.Missing > 0 || p.Verdict.Unfit() }):
		v.Repair = append(v.Repair, "To repair the tables, "+rebuild,
			"Stop all instances of this version, which keep deciding on wrong tables. When the new version is active, remove this one with waltz service drop.",
			"If the new version gets dead letters, such as an insert that committed twice, it waits until you discard them: see waltz dead list.",
			"Decisions that were made on wrong tables stay in the log. Check your rules in the new tables, and append corrections.")
	case v.Has(Unsure):
		v.Repair = append(v.Repair, "If you know of no such cause, "+rebuild)
	}
	if slices.ContainsFunc(v.Partitions, func(p Partition) bool { return p.Repeated > 0 }) {
		v.Repair = append(v.Repair, "A key that committed twice stays in the log, and in this report, also after a repair. "+
			"Look at both transactions with waltz log read. Append a correction for the second one, unless somebody has done so or has discarded it.")
	}
}

func (p *Partition) add(level Level, format string, args ...any) {
	p.addOpen(level, "", format, args...)
}

// addOpen adds the finding of a check that has no certain result.
func (p *Partition) addOpen(level Level, check, format string, args ...any) {
	p.Findings = append(p.Findings, Finding{Level: level, Text: fmt.Sprintf(format, args...), Check: check})
}

func (p *Partition) addMissing(id waltz.ID) {
	p.Missing++
	at, _ := slices.BinarySearch(p.MissingIDs, id)
	p.MissingIDs = slices.Insert(p.MissingIDs, at, id)
	p.MissingIDs = p.MissingIDs[:min(len(p.MissingIDs), listedMax)]
}

func (p *Partition) addRepeat(r Repeat) {
	p.Repeated++
	if len(p.Repeats) < listedMax {
		p.Repeats = append(p.Repeats, r)
	}
}

// describeLists adds the findings for the missing and the repeated transactions.
func (p *Partition) describeLists() {
	ids := xslices.Map(p.MissingIDs[:min(len(p.MissingIDs), namedMax)], func(id waltz.ID) string { return fmt.Sprint(id) })
	if p.Missing > namedMax {
		ids = append(ids, "and more")
	}
	if p.Missing > 0 {
		p.add(Wrong, "the service never applied %s with an idempotency key: %s", plural.Count(p.Missing, "transaction"), strings.Join(ids, ", "))
	}
	for _, r := range p.Repeats[:min(len(p.Repeats), namedMax)] {
		p.add(Wrong, "the idempotency key %q committed twice: transactions %d and %d", r.Key, r.First, r.Again)
	}
	if p.Repeated > namedMax {
		p.add(Wrong, "in all, %s repeat a key: the JSON output lists up to %d", plural.Count(p.Repeated, "transaction"), listedMax)
	}
}
