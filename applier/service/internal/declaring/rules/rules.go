// Package rules resolves a service's edition into named rules. No other code of a service compares editions.
// docs/reference/editions.md describes the rules for users.
package rules

import "github.com/waltz-log/waltz/internal/base/edition"

// Rules says which of the safer behaviours a program has. The zero value has none, like edition 1.
type Rules struct {
	// Edition is only for records and messages.
	Edition int

	// Deploys.
	RefuseRisks      bool // a risky change is refused, and does not only get a warning
	CompleteChecks   bool // a check that can't finish holds up the start or the takeover
	CheckPrivileges  bool // an instance tries to write each table before it serves
	RequireMetadata  bool // a service needs deploy metadata even if it only has its own SQL
	RememberReleases bool // each release is stored before it serves, and a rollback relies on that
	DeferLockout     bool // a release that locks the serving one out applies nothing before its checks
	KeepReaders      bool // no change breaks a reader's own SQL view

	// Decisions.
	RefuseUnsafeDecisions bool // a decision fails if it appends after a read without a lock, or puts twice
	RefuseSecrets         bool // a request's field that looks like a secret needs a tag
	CheckKeyOwner         bool // Decide fails with an idempotency key that another service has used
	RequireDryRuns        bool // a transaction fails if its dry run is interrupted
	DecideDuringLookup    bool // a decision may run while its idempotency key is looked up
	TrackRoutes           bool // the patterns of routes are always recorded, and searched in current tables
	BlockUnknownKinds     bool // any number of unknown kinds with locks become dead letters

	// Reactions.
	StableEffectKeys bool // effects keep their idempotency keys after a restore
	HoldRestored     bool // reactions wait for an operator after a restore
	BeginWhenServing bool // a new reaction begins when its release serves, and not at Open
	OwnersLease      bool // a standby waits for the owner's lease, and not for its own
	KeepForeignTasks bool // a task of another set of partitions can't be discarded

	// Reports.
	AwaitReports bool // a release fills its reports before it serves, and publishes them only while it is active
	RollupTotals bool // WITH ROLLUP has a grand total over no rows if the server gives one
}

// Of returns the rules of an edition.
func Of(number int) Rules {
	if number < edition.Second {
		return Rules{Edition: edition.First}
	}

	return Rules{
		Edition: number,

		RefuseRisks: true, CompleteChecks: true, CheckPrivileges: true, RequireMetadata: true,
		RememberReleases: true, DeferLockout: true, KeepReaders: true,

		RefuseUnsafeDecisions: true, RefuseSecrets: true, CheckKeyOwner: true, RequireDryRuns: true,
		DecideDuringLookup: true, TrackRoutes: true, BlockUnknownKinds: true,

		StableEffectKeys: true, HoldRestored: true, BeginWhenServing: true, OwnersLease: true, KeepForeignTasks: true,

		AwaitReports: true, RollupTotals: true,
	}
}

// Latest reports whether no edition has further rules.
func (r Rules) Latest() bool { return r.Edition == edition.Latest }
