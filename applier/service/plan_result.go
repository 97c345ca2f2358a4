package service

import (
	"cmp"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
)

// DeployPlan is the result of [Plan].
type DeployPlan struct {
	Service string `json:"service"`
	Version int    `json:"version"`
	Fence   int    `json:"fence"`
	// Accepted means that no finding is a refusal. Otherwise Migrate, OldInstances and Rollback are zero.
	Accepted bool `json:"ok"`
	// ServingVersion is the Version that serves now, or 0 if none was found.
	ServingVersion int       `json:"serving_version"`
	Findings       []Finding `json:"findings"`
	// Databases describes, for people, each build that runs on a database of the service. It is empty if the
	// service has only this database, and no [Options.Site].
	Databases []string `json:"databases,omitempty"`
	// RebuildEvents is how many events of the log new tables must apply before the release serves.
	RebuildEvents int64 `json:"rebuild_events,omitempty"`
	// Edit combines the edits of all refusals.
	Edit Edit `json:"edit,omitzero"`
	// Migrate means that the start creates or changes tables. If the service's user may not do that, call
	// [Migrate] as the owner first.
	Migrate      bool         `json:"migrate"`
	OldInstances OldInstances `json:"old_instances,omitzero"`
	Rollback     Rollback     `json:"rollback,omitzero"`
}

// Finding is one result of a plan's checks.
type Finding struct {
	// Level is "change", "warning", "refusal" or "unchecked".
	Level string `json:"level"`
	// Part is "service", "table", "column", "index", "kind", "field", "function", "report", "reaction", "route" or "fence".
	Part string `json:"part"`
	// Name is the name of the part. Columns, indexes and fields have names such as seats.price.
	Name string `json:"name"`
	// Action says what a change does: "create", "fill", "alter" or "drop". It may be empty.
	Action string `json:"action,omitempty"`
	// Text is for people, and may change between releases of Waltz.
	Text string `json:"text"`
	// Edit ends a refusal, except that an edited function also needs a remedy from Text. It is zero if no option helps.
	Edit Edit `json:"edit,omitzero"`
}

// Edit has the values to give [Options.Version] and [Options.Fence]. 0 means that the option stays.
type Edit struct {
	Version int `json:"version,omitempty"`
	Fence   int `json:"fence,omitempty"`
}

// OldInstances says what a release does to the instances that serve now.
type OldInstances struct {
	// Fate is one of:
	//
	//   - "none": no release has served.
	//   - "continue": they serve beside the new instances.
	//   - "stop_at_first_use": they serve until a transaction uses something in FirstUse.
	//   - "fenced": they stop deciding when the first new instance takes over.
	//   - "unknown": the plan can't read their tables.
	Fate string `json:"fate"`
	// FirstUse has what the old instances lack, such as "the column seats.price".
	FirstUse []string `json:"first_use,omitempty"`
}

// Rollback says how to go back to the release that serves now, after the new release has served.
type Rollback struct {
	// Way is one of:
	//
	//   - "none": no release has served.
	//   - "restart": stop the new instances, and start the old build.
	//   - "command": run Command, and start the old build.
	//   - "unknown": the plan can't read the tables of the old release.
	Way string `json:"way"`
	// Command has the words of a command line, without the addresses of the log and the database.
	Command []string `json:"command,omitempty"`
	// Until has the parts whose first use makes a rollback impossible, named as in [OldInstances.FirstUse].
	Until []string `json:"until,omitempty"`
	// Reason is a remark for people, such as why the way is unknown.
	Reason string `json:"reason,omitempty"`
}

func newDeployPlan(o *Options, found *findings.List) *DeployPlan {
	p := &DeployPlan{
		Service: o.Name, Version: cmp.Or(o.Version, 1), Fence: o.Fence,
		Accepted: found.Err() == nil, Findings: []Finding{},
	}
	for _, f := range found.All {
		p.Findings = append(p.Findings, Finding{
			Level: string(f.Level), Part: string(f.Part), Name: f.Name, Action: string(f.Action),
			Text: f.Text, Edit: Edit(f.Edit),
		})
		p.Edit.Version = max(p.Edit.Version, f.Edit.Version)
		p.Edit.Fence = max(p.Edit.Fence, f.Edit.Fence)
	}
	return p
}

// OK reports whether the release can be started as it is.
func (p *DeployPlan) OK() bool { return p.Accepted }
