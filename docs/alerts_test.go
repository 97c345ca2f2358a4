package docs

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

const alertsIntroduction = `# Alerts

Look up the runbook of an alert. [The rules](../../packaging/prometheus/waltz.rules.yaml) have each alert's condition and summary, and [Monitoring](../operating/monitoring.md#alerts) says how to load them.
This page is generated from the rules by ` + "`make docs-reference`" + `.

| runbook | critical | warning |
| --- | --- | --- |
`

type alertRule struct {
	Alert       string
	Labels      map[string]string
	Annotations map[string]string
}

func TestReferenceOfAlerts(t *testing.T) {
	var rules struct {
		Groups []struct{ Rules []alertRule }
	}
	source := readFile(t, "../packaging/prometheus/waltz.rules.yaml")
	require.NoError(t, yaml.Unmarshal([]byte(source), &rules))

	byRunbook := map[string][]alertRule{}
	for _, group := range rules.Groups {
		for _, rule := range group.Rules {
			if rule.Alert != "" { // the others are recording rules
				runbook := runbookOf(t, rule)
				byRunbook[runbook] = append(byRunbook[runbook], rule)
			}
		}
	}

	page := alertsIntroduction
	for _, runbook := range slices.Sorted(maps.Keys(byRunbook)) {
		alerts := byRunbook[runbook]
		name := strings.TrimSuffix(path.Base(runbook), ".md")
		page += fmt.Sprintf("| [%s](../%s) | %s | %s |\n", name, runbook, alertNames(alerts, "critical"), alertNames(alerts, "warning"))
	}

	require.Equal(t, strings.Count(source, "- alert: "), strings.Count(page, "`Waltz"))
	requireCurrent(t, "reference/alerts.md", page)
}

// runbookOf returns the page of an alert. If a label chooses the runbook, that is the list of all runbooks.
func runbookOf(t *testing.T, rule alertRule) string {
	_, runbook, found := strings.Cut(rule.Annotations["runbook_url"], "/docs/")
	require.True(t, found, "%s has no runbook in the manual", rule.Alert)
	return strings.ReplaceAll(runbook, "{{ $labels.runbook }}", "README")
}

func alertNames(alerts []alertRule, severity string) string {
	var names []string
	for _, rule := range alerts {
		if rule.Labels["severity"] == severity {
			names = append(names, "`"+rule.Alert+"`")
		}
	}
	return strings.Join(names, ", ")
}
