package preflight

import (
	"cmp"
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/internal/executable"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/reactioncheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

// Candidate is a release that is to be checked.
type Candidate struct {
	Name      string
	Version   int
	Terms     fence.Terms
	Program   *model.Program
	Signature model.Signature
	Reactions []Reaction
	Metadata  *deploy.Metadata // keeps what the checks have learnt for the start
	Peers     peers.Seen       // likewise
	Catalogs  contract.Cache   // likewise
	Decoding  project.DecoderOptions
	Extension extension.Part

	Log            *waltz.Client
	Set            partset.Set // the partitions that the database has
	UsedPartitions int         // the first ones of the set have rows
	Dialect        sqldialect.Dialect
	OpenVersions   func(context.Context) (map[int]*sql.DB, error) // a pool for each version that exists
	Handle         func(*sql.Tx) model.SQL
	Logger         *warnings.Log
	Now            func() time.Time

	// These come from the service's options.
	Statements     []string
	SiteName       string
	ReaderPrefix   string
	OwnDatabase    bool
	ReplayBytesMax int
	MayMigrate     func() bool // reports whether a start migrates the applier's tables
	Migrating      bool        // the start only changes the tables
}

// Reaction is a reaction of a candidate.
type Reaction struct {
	reactioncheck.Declared
	FanOut        *model.Index // nil unless the reaction is a fan-out
	OpaqueSubject bool         // its subject is no field of the stored data
}

// NewDecoder returns a decoder. observe returns the terms under which a transaction was committed.
func (c *Candidate) NewDecoder(observe func(*waltz.Committed) (*fence.Terms, error)) *project.Decoder {
	o := c.Decoding
	o.Recent = new(model.Recent)
	o.Observe = observe
	return project.NewDecoder(o)
}

// Site returns how a start or its preview reads the log.
func (c *Candidate) Site(decoder *project.Decoder) deploy.Site {
	return deploy.Site{
		Log: c.Log, Understand: decoder.Understand, Signature: c.Signature,
		Observe: func(t *waltz.Committed) error {
			_, err := decoder.Observe(t)
			return err
		},
	}
}

// Functions returns what is needed to take and to compare samples of the candidate's functions.
func (c *Candidate) Functions() samples.Release {
	return samples.Release{Program: c.Program, Fence: c.Terms.Number, Build: executable.Name(), Log: c.Log}
}

// Contract returns what the candidate publishes for other services.
func (c *Candidate) Contract() *contract.Build {
	b := peers.Describe(c.Name, c.Program, c.Metadata.Release(c.Terms), c.Log.Partitions(), c.Extension.Keys)
	b.Partitions = c.Set
	for _, r := range c.Reactions {
		isTimer := reaction.IsTimer(r.Source, r.Delay > 0 && !r.Effect)
		for _, h := range r.Headers() {
			b.Reactions = append(b.Reactions, contract.Reaction{Name: r.Name, Kind: h, First: cmp.Or(r.MovedFrom, c.Name), Timer: isTimer})
		}
	}
	return b
}

// NewSampler returns what computes the samples for that. termsOf returns the terms under which a transaction was committed.
func (c *Candidate) NewSampler(termsOf func(context.Context, *waltz.Committed) (*fence.Terms, error)) *samples.Sampler {
	return &samples.Sampler{Release: c.Functions(), Set: c.partitions(), TermsOf: termsOf}
}

func (c *Candidate) partitions() []waltz.Partition { return c.Set.In(c.Log.Partitions()) }
