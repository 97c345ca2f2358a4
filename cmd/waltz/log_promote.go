package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	dbidentity "github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/waltz"
)

type promoteFlags struct {
	to     string
	within time.Duration
}

func newLogPromote() *command {
	var flags promoteFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "promote",
		Short: "Say that the database of a log in PostgreSQL is production now",
		Long: `Say that the database of a log in PostgreSQL is production now, after a restore, an
upgrade or a move. Its reactions then run, and it writes the archive once the last writer
has stopped. First stop the former production, and compare "waltz reaction list --open"
with what providers have done. Never promote a trial or a staging copy. If the archive has
transactions that the database lacks, also name an empty one with "waltz cluster retention
--archive". "waltz resume" includes this command, and also finds all other holds.

With --move-to, announce an upgrade, a switchover or a move beforehand. The first
other database that instances then find at that address is production.`,
		Example: `  waltz log promote --log postgres://app@restored/app
  waltz log promote --log postgres://app@blue/app --move-to postgres://app@green/app`,
		Args: cobra.NoArgs,
	})
	logFlags(cmd)

	f := cmd.Flags()
	f.StringVar(&flags.to, "move-to", "", "announce a move to the address that the instances will have; it may be the present one")
	f.DurationVar(&flags.within, "within", 24*time.Hour, "with --move-to, how long the announcement lasts; 0 withdraws it")
	return cmd
}

type promoteResult struct {
	ClusterKey string `json:"cluster_key"`
	Production string `json:"production"`
	MovesTo    string `json:"moves_to,omitempty"`
}

func (flags *promoteFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if !pgaddress.IsURL(cmd.log) {
		return usagef("--log: want a log in PostgreSQL; for other logs, see waltz resume --help")
	}
	announces := flags.to != "" || cmd.given("move-to") || cmd.given("within")
	to, err := pgaddress.Parse(flags.to, pgdial.KeepAlive())
	if announces && (err != nil || !pgaddress.IsURL(flags.to)) {
		return usagef("--move-to: want the address that the instances will have, such as postgres://app@green/app")
	}

	return askLog(ctx, cmd, func(ctx context.Context, c *waltz.Client) error {
		before, err := dbidentity.Of(c).Read(ctx)
		if err != nil {
			return err
		}

		var v dbidentity.Verdict
		if announces {
			v, err = dbidentity.Of(c).Announce(ctx, pgdial.Endpoint(to.Config.ConnConfig), flags.within)
		} else {
			v, err = dbidentity.Of(c).Promote(ctx)
		}
		if err != nil {
			return err
		}

		hasReactions := before.Record.Policy != 0
		if before.Doubt != "" && hasReactions {
			warnf(cmd, "%s", reaction.ReceiverWarning)
		}
		return printObject(cmd, promoteResult{ClusterKey: c.LogID(), Production: v.Endpoint, MovesTo: v.Record.MovesTo})
	})
}
