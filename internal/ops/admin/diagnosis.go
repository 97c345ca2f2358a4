package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// Diagnosis is a status together with what it means.
type Diagnosis struct {
	Status
	// Health is [OK] only if any one server or storage may stop now. Otherwise it is [Unprotected],
	// [Changing], [Degraded] or [Unavailable].
	Health   string    `json:"health"`
	Problems []Finding `json:"findings"` // see [Status.Findings]
	Warnings []Finding `json:"warnings"` // what is no problem today
}

// Unprotected is the health of a cluster in which nothing is wrong, but which has too few servers
// or replicas to lose one.
const Unprotected = "unprotected"

// expiryWarning is how long before its end a certificate is named. Tools that renew certificates usually
// do so earlier.
const expiryWarning = 14 * 24 * time.Hour

// Diagnose judges a status. flags are as in [Status.Findings].
func Diagnose(s Status, flags string, now time.Time) Diagnosis {
	design := s.weakDesign(flags)
	d := Diagnosis{Status: s, Health: OK, Problems: append([]Finding{}, s.Findings(flags)...), Warnings: []Finding{}}
	d.Warnings = append(d.Warnings, slices.Concat(design, s.vitalDomains(flags), s.onProbation(), s.lowDisks(), s.ProcessWarnings(now))...)
	some := func(health string) bool {
		return slices.ContainsFunc(s.States, func(p PartitionState) bool { return p.Health == health })
	}
	switch {
	case some(Unavailable), slices.ContainsFunc(s.States, func(p PartitionState) bool { return p.Leader == nil }):
		d.Health = Unavailable
	case some(Degraded), len(d.Problems) > 0, slices.ContainsFunc(s.States, func(p PartitionState) bool { return p.Old != "" }):
		d.Health = Degraded
	case some(Changing):
		d.Health = Changing
	case len(design) > 0:
		d.Health = Unprotected
	}
	return d
}

// weakDesign says which processes the cluster could not lose even if nothing were wrong.
func (s Status) weakDesign(flags string) (all []Finding) {
	few := func(n int) bool { return !quorum.Reached(n-1, n) }
	if slices.ContainsFunc(s.States, func(p PartitionState) bool { return len(p.Target) >= s.Replicas && few(len(p.Target)) }) {
		f := findingf("cluster", "with fewer than three replicas, a partition waits while one of its storages is down. For three, run")
		f.Risk = true
		all = append(all, f.run("waltz cluster rebalance %s --replicas 3", flags+s.tlsFlags))
	}
	if len(s.Servers)+len(s.Stopped) < 2 {
		all = append(all, Finding{About: "cluster", Risk: true, Problem: "it has no second server, so clients wait while its server is down"})
	}
	return all
}

func (s Status) onProbation() (all []Finding) {
	for _, one := range s.Servers {
		if one.Probation != "" && one.Problem == "" {
			all = append(all, Finding{About: "server " + one.Name, Problem: one.Probation})
		}
	}
	return all
}

func (s Status) lowDisks() (all []Finding) {
	for _, one := range s.Storages {
		if d := one.Disk; d.Low && !d.Full {
			all = append(all, Finding{About: "storage " + one.Name, Storage: &one, Runbook: runbook.DiskFull, Problem: fmt.Sprintf(
				"only %s of its disk of %s are left for appends; enlarge the disk, or add storages", bytesize.Show(d.Room()), bytesize.Show(d.SizeBytes))})
		}
	}
	return all
}

// clockAheadMax is more than the clocks of healthy servers differ.
const clockAheadMax = time.Minute

// ProcessWarnings returns the warnings about clocks, certificates and policies. They also apply to a log in one process.
func (s Status) ProcessWarnings(now time.Time) (all []Finding) {
	for _, p := range s.States {
		if p.Leader != nil && p.Leader.ClockAhead > clockAheadMax {
			f := PartitionFinding(p.Partition, fmt.Sprintf("its transactions get a time that is %v ahead of its server's clock; "+
				"set the servers' clocks right, and wait until they have reached that time", p.Leader.ClockAhead.Round(time.Second)))
			f.Runbook = runbook.LogDegraded
			all = append(all, f)
			break
		}
	}
	var open []string
	look := func(about string, a Access) {
		if a.NoPolicy {
			open = append(open, about)
		}
		if a.PolicyBroken {
			const problem = "its policy file can't be used, so changes don't apply, and its next start will fail; the process logs the mistake"
			all = append(all, Finding{About: about, Problem: problem, Runbook: runbook.LogDegraded})
		}
		if end := a.CertificateExpires; !end.IsZero() && end.Sub(now) < expiryWarning {
			all = append(all, Finding{About: about, Problem: fmt.Sprintf(
				"its certificate, or that of its authority, expires at %s; replace the files, which needs no restart", end.UTC().Format(time.RFC3339))})
		}
	}
	for _, one := range s.Storages {
		look("storage "+one.Name, one.Access)
	}
	for _, one := range s.Servers {
		look("server "+one.Name, one.Access)
	}
	if len(s.Servers) == 0 {
		look("the server", s.ServerAccess)
	}
	if len(open) > 0 {
		all = append(all, Finding{About: strings.Join(open, ", "), Risk: true, Problem: "no policy file, so whoever may connect may also remove replicas; use TLS and --policy"})
	}
	return all
}
