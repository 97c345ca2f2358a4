#!/usr/bin/env bash
# Lets Prometheus's promtool check and test the alert rules, and parse the queries of the dashboard.
#
#   scripts/check-alerts.sh [PROMTOOL]     default: that of scripts/get-promtool.sh
set -euo pipefail
promtool=${1:-$("$(dirname "$0")/get-promtool.sh")}
packaging=$(dirname "$0")/../packaging

"$promtool" check rules "$packaging/prometheus/waltz.rules.yaml"
"$promtool" test rules "$packaging/prometheus/waltz.rules_test.yaml"

# Each query becomes a recording rule. A string of JSON is one of YAML, too.
queries=$(mktemp)
trap 'rm -f "$queries"' EXIT
{
	printf 'groups:\n- name: dashboard\n  rules:\n'
	awk '$1 == "\"expr\":" { sub(/,$/, ""); gsub(/\$__rate_interval/, "5m"); print "  - { record: line" NR ", " $0 " }" }' "$packaging/grafana/waltz.json"
} >"$queries"
grep -q record "$queries" || { echo "found no queries in the dashboard" >&2; exit 1; }
"$promtool" check rules "$queries"
