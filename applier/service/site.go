package service

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
)

// checkSite holds the reactions of an instance without a site, if its database is a copy of one that has a site.
// A dump on a laptop would otherwise pass for production's database, and run production's effects.
func (s *instance) checkSite(ctx context.Context, o *Options) {
	seen := s.checks.Peers
	if seen.Database.Site == "" || o.migrating {
		return
	}

	places, err := s.locate(ctx)
	if err != nil { // without evidence, what has served keeps running its reactions
		s.logger.Warn("the instance can't tell its database from a copy", "error", err)
	}
	if o.Site != "" {
		s.tables.member.Vouch(places)
		return
	}

	if s.tables.member.LackSite(s.tables.instance, places, seen.Places) {
		o.HoldReactions = true
		s.logger.Error("the instance has no site, and its database is a copy of one that has, so it runs no effect, timer or follow-up: "+
			"to try a dump, use a log of your own; if this is production, set WALTZ_SITE or Options.Site", "site", seen.Database.Site)
	}
}

func (s *instance) locate(ctx context.Context) ([]string, error) {
	db, err := s.tables.database.openDB()
	if err != nil {
		return nil, err
	}
	defer db.Close()
	return peers.Locate(ctx, db, s.tables.Dialect, s.tables.database.address())
}
