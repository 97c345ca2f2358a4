package main

import (
	"errors"
	"strings"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/edition"
)

// editionFlag adds --edition to a command that has --config.
func editionFlag(cmd *command) {
	cmd.Flags().IntVar(&cmd.process.edition, "edition", edition.First, "set of defaults and checks: with 2, profiles are off, backups have packs, and S3 is checked monthly; a sink file has its own edition")
	config.Check(cmd.Flag("edition"), between(edition.First, edition.Latest))
}

// applyEdition applies the defaults and rules of edition 2 to the flags. In edition 1, it logs what they would change.
func (cmd *command) applyEdition() error {
	if cmd.process.edition < edition.Second {
		cmd.logEdition()
		return nil
	}
	if cmd.alwaysAcceptsLoss() {
		return usagef("--accept-data-loss would also accept every later loss: remove this setting, and give the flag on the command line for one start")
	}
	return errors.Join(cmd.setDefault("pprof", "false"), cmd.setDefault("packs", "true"))
}

func (cmd *command) logEdition() {
	var changes []string
	if cmd.usesDefault("packs") {
		changes = append(changes, "the backup gets packs, and is checked and repaired in the background")
	}
	if cmd.usesDefault("pprof") && cmd.process.metricsListen != "" {
		changes = append(changes, "profiles at /debug/pprof are off")
	}
	if cmd.alwaysAcceptsLoss() {
		changes = append(changes, "accept-data-loss is refused, except on the command line")
	}
	const message = "the configuration has edition 1: add edition: 2, or --edition 2"
	switch {
	case config.Printing(cmd.flagSet):
	case changes != nil:
		cmd.logger.Warn(message, "changes", strings.Join(changes, "; "))
	case cmd.given("config"):
		cmd.logger.Info(message, "changes", "none for this process")
	}
}

// alwaysAcceptsLoss reports whether --accept-data-loss is set in a way that applies to later starts, too.
func (cmd *command) alwaysAcceptsLoss() bool {
	const name = "accept-data-loss"
	return cmd.settings.Stored(name) && cmd.Flag(name).Value.String() == "true"
}

func (cmd *command) usesDefault(flag string) bool { return cmd.has(flag) && !cmd.given(flag) }

// setDefault changes the value of a flag, if the command has the flag and nobody has set it.
func (cmd *command) setDefault(flag, value string) error {
	if !cmd.usesDefault(flag) {
		return nil
	}
	return cmd.Flag(flag).Value.Set(value)
}
