#!/usr/bin/env bash
# Prints a pattern for the tests that make test leaves to make check, so that it stays below six
# minutes. With the argument "whole", it leaves out those that have a longer form there.
set -euo pipefail

# The steps of check.sh for longer forms run these.
longer=(
	GuaranteesBehindPgBouncer LargerThanAPacket RepairCrashedAtEveryStep RepairOfEveryByte
	RestartDoesNotDependOnTheSizeOfTheLog ImportGivesTheExpectedBalances
	{Import,Sink}On{MariaDB,PostgreSQL}WithKills SinkOnFullServers
	Kill9OnServers RegionDiesAndComesBack TransfersWhileTheServerDies
)
# check.sh runs these as they are.
whole=(
	Torture LedgerInstancesOn{SQLite,MariaDB} CrossingTransfersSurviveKill
	BenchApplyScripts 'Scripts$/^bench' 'Commands$/^guide.md' NoPackageKeepsState
)

[ "${1:-}" = whole ] || whole+=("${longer[@]}")
pattern=$(printf '|^Test%s$' "${whole[@]}")
echo "${pattern#|}"
