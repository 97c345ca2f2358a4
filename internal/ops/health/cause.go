package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// stage is the place of a finding in a chain of causes. A problem may explain those of later stages. The zero value
// is for a finding that stands alone.
type stage int

const (
	wentBack      stage = iota + 1 // see setback; it explains only the findings that say so
	logDown                        // it explains findings about anything
	partitionDown                  // likewise, but may follow from logDown
	blocked                        // by its database, a lock or a refused login; it follows from nothing else
	processDown
	jobFails
	standsStill
	waiting // for one of the above; it explains nothing
)

// subject returns what a finding is about, such as "service shop".
func (f Finding) subject() string {
	subject, _, _ := strings.Cut(f.About, ",")
	if reaction, is := strings.CutPrefix(subject, "reaction "); is {
		subject, _, _ = strings.Cut("service "+reaction, "/")
	}
	return subject
}

// weight ranks a finding. The error of a failing job often explains what is broken.
func (f Finding) weight() int {
	if f.Runbook == runbook.Retrying {
		return Bad.rank()
	}
	return f.Level.rank()
}

func (f Finding) explains(other Finding) bool {
	if f.stage == wentBack {
		return other.afterSetback && other.Level.Problem() && f.weight() >= other.Level.rank()
	}
	if f.stage == 0 || f.stage >= other.stage || other.stage == blocked || !other.Level.Problem() || f.weight() < other.Level.rank() {
		return false
	}
	servesLog := f.stage <= processDown && other.About == "log"
	return f.stage < blocked || servesLog || f.subject() == other.subject()
}

// linkCauses sets [Finding.CausedBy] in the findings of some parts.
func linkCauses(parts []Part) {
	var all []*Finding
	for i := range parts {
		parts[i].Findings = slices.Clone(parts[i].Findings)
		for j := range parts[i].Findings {
			all = append(all, &parts[i].Findings[j])
		}
	}
	// A finding without a stage explains nothing, but may follow from a setback. So it comes last.
	slices.SortStableFunc(all, func(a, b *Finding) int { return cmp.Compare(cmp.Or(a.stage, waiting), cmp.Or(b.stage, waiting)) })

	for i, f := range all {
		f.CausedBy = ""
		if cause := xslices.Find(all[:i], func(earlier *Finding) bool { return earlier.explains(*f) }); cause != nil {
			f.CausedBy = cmp.Or(cause.CausedBy, cause.Text)
		}
	}
}

// belowCauses moves each consequence behind its cause.
func belowCauses(all []Finding) (sorted []Finding) {
	consequences := map[string][]Finding{}
	for _, f := range all {
		consequences[f.CausedBy] = append(consequences[f.CausedBy], f)
	}

	for _, cause := range consequences[""] {
		sorted = append(append(sorted, cause), consequences[cause.Text]...)
		delete(consequences, cause.Text)
	}
	return sorted
}

// setStage gives the last finding a stage.
func setStage(all []Finding, s stage) { all[len(all)-1].stage = s }

// setAfterSetback says that a setback of the log explains the last finding, which in turn explains why its subject
// has stopped.
func setAfterSetback(all []Finding) {
	all[len(all)-1].afterSetback = true
	setStage(all, blocked)
}

// databaseStage returns the stage of a fault of a database, which may be that of the log.
func (o *Options) databaseStage(address string) stage {
	if o.LogDatabase != "" && safeurl.Show(address) == safeurl.Show(o.LogDatabase) {
		return partitionDown
	}
	return blocked
}
