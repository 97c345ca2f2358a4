package preflight

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
)

// Result is what a plan has found. After a refusal, it has only Found, Databases, ServingVersion and RebuildEvents.
type Result struct {
	Found          *findings.List
	Databases      []string
	ServingVersion int
	RebuildEvents  int64
	NeedsOwner     bool // the start creates or changes tables
	OldInstances   OldInstances
	Rollback       Rollback
}

// OldInstances has the fields of service.OldInstances.
type OldInstances struct {
	Fate     string
	FirstUse []string
}

// Rollback has the fields of service.Rollback.
type Rollback struct {
	Way            string
	Command, Until []string
	Reason         string
}

// Plan says what a candidate would do if it were started now. An error means that it could not check.
func Plan(ctx context.Context, c *Candidate) (*Result, error) {
	f, err := inspect(ctx, c, inPlan)
	if errors.Is(err, registry.ErrAside) {
		found := new(findings.List)
		found.Refuse(findings.Service, c.Name, fmt.Errorf("nothing is checked: %w; a rollback needs no plan, because its start checks the release", err))
		return &Result{Found: found}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the database: %w", err)
	}
	defer f.close()

	if _, err := f.run(ctx, checksFor(inPlan)); err != nil {
		return nil, err
	}

	result := &Result{Found: f.found, RebuildEvents: f.rebuildEvents}
	if f.serving != nil {
		result.ServingVersion = f.serving.Number
	}
	if f.found.Err() == nil {
		result.NeedsOwner = f.needsOwner
		result.OldInstances, result.Rollback, err = f.outlook(ctx)
	}
	f.addDatabases(result)
	f.spareProduction(ctx, result)
	return result, err
}
