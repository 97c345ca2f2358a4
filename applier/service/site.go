package service

import (
	"context"
	"os"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// checkSite holds the reactions of an instance without a site, if its database is a copy of one that has a site.
// A dump on a laptop would otherwise pass for production's database, and run production's effects.
func (s *instance) checkSite(ctx context.Context, o *Options) {
	seen := s.checks.Peers
	if seen.Database.Site == "" || o.migrating {
		return
	}

	machine, _ := os.Hostname() // without it, all machines count as the same
	db := s.tables.database
	locator := peers.Locator{Open: anydb.Of(db).OpenDB, Dialect: s.tables.Dialect, Address: anydb.Of(db).Address, Machine: machine}
	if s.tables.place != "" {
		locator.Suffix = viewstate.VersionSuffix(o.Version)
	}
	if o.Site != "" {
		s.tables.member.Vouch(locator.Locate)
		return
	}

	places, err := locator.Locate(ctx)
	if err != nil { // without evidence, what has served keeps running its reactions
		s.logger.Warn("the instance can't tell its database from a copy", "error", err)
	}
	if s.tables.member.LackSite(s.tables.instance, places, seen.Places) {
		o.HoldReactions = true
		s.logger.Error("the instance has no site, and its database is a copy of one that has, so it runs no effect, timer or follow-up: "+
			"to try a dump, use a log of your own; if this is production, set WALTZ_SITE or Options.Site", "site", seen.Database.Site)
	}
}
