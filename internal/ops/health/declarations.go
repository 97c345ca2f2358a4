package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/metadata"
)

// Declarations is what the services of a log have published, as waltz service list and the console show it.
type Declarations struct {
	Builds   []Build   `json:"builds"`
	Retired  []string  `json:"retired,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
	// Differences and Comparisons are the results of the running check that copies agree.
	Differences []contract.Difference `json:"differences,omitempty"`
	Comparisons []contract.Tally      `json:"comparisons,omitempty"`
	// Sinks has the fields that each sink reads.
	Sinks map[string][]string `json:"sinks,omitempty"`
}

// Build is a build with which the other services must agree.
type Build struct {
	Service   string `json:"service"`
	ID        string `json:"id"`
	Fence     int    `json:"fence"`
	Instances int    `json:"instances"` // that have not signed off
	// Declares has the names of "tables", and of the kinds that it "applies", "follows", "ignores", "commits" and "wrote".
	Declares map[string][]string `json:"declares"`
	// Databases are those on which it runs, as far as they are known.
	Databases []contract.Identity `json:"databases,omitempty"`
}

// Describe sums up a catalog.
func Describe(c *contract.Catalog) Declarations {
	d := Declarations{Builds: []Build{}, Sinks: map[string][]string{}}
	for _, s := range c.Sinks {
		for _, f := range s.Fields {
			d.Sinks[s.Name] = xslices.AppendNew(d.Sinks[s.Name], f.Path)
		}
	}
	for _, s := range c.Services {
		if s.Retired {
			d.Retired = append(d.Retired, s.Name)
		}
		for _, b := range s.Builds {
			d.Builds = append(d.Builds, Build{s.Name, b.ID, b.Terms.Number, len(b.Instances), declaredBy(c, b), databasesOf(s, b)})
		}
		d.Findings = append(d.Findings, within("service "+s.Name, databaseFindings(c, s))...)
	}

	d.Differences = c.Differences()
	d.Comparisons = c.Tallies(time.Now())
	d.Findings = append(d.Findings, differenceFindings(d.Differences)...)
	d.Findings = append(d.Findings, gapFindings(d.Comparisons)...)

	add := func(level Level, conflict contract.Conflict, lead string) {
		other := strconv.Quote(conflict.Reader)
		if conflict.Database != "" {
			other = "its instances on another database"
		}
		text := fmt.Sprintf("%s %s: %s. Remedy: %s.", lead, other, conflict.Text(), conflict.Remedy())
		d.Findings = append(d.Findings, Finding{Level: level, About: "service " + conflict.Writer, Text: text, Runbook: runbook.ServicesDisagree})
	}
	for _, wait := range c.Waits() {
		add(Warn, wait, "Some of its transactions are refused, and it waits for")
	}
	for _, conflict := range c.Conflicts() {
		switch {
		case conflict.Sort == contract.UnwrittenField:
			add(Bad, conflict, "It disagrees with")
		case conflict.Proven():
			add(Warn, conflict, "It disagrees with")
		default:
			add(Note, conflict, "It may disagree with")
		}
	}
	return d
}

func databasesOf(s *contract.Service, b *contract.Build) (all []contract.Identity) {
	for _, r := range s.Residents(s.Databases) {
		if r.Build == b {
			all = xslices.AppendNew(all, r.In.Identity)
		}
	}
	return all
}

// databaseFindings names the databases of a service, unless it has only one without a site.
func databaseFindings(c *contract.Catalog, s *contract.Service) (all []Finding) {
	warn := func(text string) {
		all = append(all, Finding{Level: Warn, Text: text + ".", Runbook: runbook.ServicesDisagree})
	}

	for _, r := range s.Residents(s.Databases) {
		mayBeStray := func(other contract.Resident) bool {
			sharesName := other.In.Site == r.In.Site && other.In.Rank < r.In.Rank // as with production's variables on a laptop
			return r.In.Site == "" || sharesName
		}
		// The instances of a lost database could not sign off, so they stay listed beside its replacement for a while.
		mayReplace := r.In.Site != "" && time.Since(time.Unix(r.In.Rank, 0)) < contract.ListedMax
		if slices.ContainsFunc(c.Protected(r), mayBeStray) && !mayReplace {
			warn(fmt.Sprintf("Beside another database, %s, and may run effects. Stop its instances, or give each database its own WALTZ_SITE", r))
		} else if r.In.Site != "" || len(s.Databases) > 1 {
			all = append(all, Finding{Level: Note, Text: fmt.Sprintf("In use: %s.", r), inventory: true})
		}

		if wait := c.TakeoverWait(r); r.Waiting && wait != "" {
			warn(fmt.Sprintf("On %s, %s", r.In, wait))
		}
		for _, conflict := range c.Contradictions(r) {
			all = append(all, Finding{Level: Bad, Text: fmt.Sprintf("On %s, %s: %s.", r.In, conflict.Text(), contract.AgreeAgain), Runbook: runbook.ServicesDisagree})
		}
	}
	return append(all, strayFindings(s)...)
}

// strayFindings names the instances that lack the site of their database. A dump on a laptop looks like that.
func strayFindings(s *contract.Service) (all []Finding) {
	for _, d := range s.Databases {
		for _, name := range slices.Sorted(maps.Keys(d.Instances)) {
			stray := d.Instances[name].Stray
			if stray.Instance == "" {
				continue
			}

			text := fmt.Sprintf("The instance %q has no site, but uses %s, or a copy of it. Stop it, or give it WALTZ_SITE.", stray.Instance, d.Identity)
			all = append(all, Finding{Level: Risk, Text: text})
			if stray.Copy {
				text = fmt.Sprintf("The instance %q has no site, and uses a copy of %s, so it holds its reactions. If that is production now, give it WALTZ_SITE.", stray.Instance, d.Identity)
				all = append(all, Finding{Level: Note, Text: text})
			}
		}
	}
	return all
}

func declaredBy(c *contract.Catalog, b *contract.Build) map[string][]string {
	all := map[string][]string{}
	for _, t := range b.Tables {
		all["tables"] = append(all["tables"], t.Lock)
	}
	for _, k := range b.Kinds {
		if len(k.Changes) > 0 || len(k.Followed) == 0 {
			all["applies"] = append(all["applies"], withTables(k.Name, k.Changes))
		}
		if len(k.Followed) > 0 {
			all["follows"] = append(all["follows"], withTables(k.Name, k.Followed))
		}
		if b.ListsCommits && !k.ReadOnly {
			all["commits"] = append(all["commits"], k.Name)
		}
		if slices.ContainsFunc(c.Service(b.Service).Writes, func(u contract.Use) bool { return u.Kind == k.Header }) {
			all["wrote"] = append(all["wrote"], k.Name)
		}
	}
	for _, h := range b.Ignored {
		if other := xslices.Find(c.Others(""), func(other *contract.Build) bool { return other.Kind(h) != nil }); other != nil {
			all["ignores"] = append(all["ignores"], other.Kind(h).Name)
		}
	}
	return all
}

func withTables(kind string, tables []string) string {
	return strings.TrimSuffix(kind+" ("+strings.Join(tables, ", ")+")", " ()")
}

// Declarations describes the services of the log. It waits as [Monitor.Log] does.
func (m *Monitor) Declarations(ctx context.Context, patience time.Duration) (Declarations, error) {
	return m.declarations.get(ctx, m.runner, patience, func(ctx context.Context) (Declarations, error) {
		ctx, cancel := context.WithTimeout(ctx, m.o.Timeout/2)
		defer cancel()

		c, err := contract.Load(ctx, m.o.Client)
		if errors.Is(err, errors.ErrUnsupported) {
			return Declarations{}, nil
		} else if err != nil {
			return Declarations{}, err
		}

		d := Describe(c)
		if len(problems(d.Findings)) > 0 && identity.Of(m.o.Client).MayBeCopy(ctx) {
			for i, f := range d.Findings {
				d.Findings[i].Text = contract.InCopiedLog(f.Text)
			}
		}

		document, _, err := m.o.Client.Declarations(ctx) // the client has kept it
		d.Findings = append(d.Findings, sizeFindings(len(document))...)
		return d, err
	})
}

// makeRoom is the remedy for declarations that are too large.
const makeRoom = "run waltz service retire for each service that has stopped for good, or move a service that shares no table to another log"

// sizeFindings warns before the declarations reach their limit. The instances report when a write is refused.
func sizeFindings(bytes int) []Finding {
	if bytes <= metadata.DeclarationsBytesMax/2 {
		return nil
	}
	const text = "They have %d of at most %d bytes. At that limit, all checks between services and databases end. To make room, %s. This lists the services:"
	return []Finding{{
		Level: Warn, About: "declarations", Text: fmt.Sprintf(text, bytes, metadata.DeclarationsBytesMax, makeRoom),
		Command: "waltz service list " + unknownLog, Runbook: runbook.ServicesDisagree,
	}}
}
