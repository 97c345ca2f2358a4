package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

const alertsIntroduction = `# Alerts

Look up what an alert means, and follow its link to the runbook. [Monitoring](../operating/monitoring.md#alerts) says how to load the alerts.
This page is generated from [the rules](../../packaging/prometheus/waltz.rules.yaml) by ` + "`make docs-reference`" + `.
`

type alertRule struct {
	Alert       string
	Labels      map[string]string
	Annotations map[string]string
}

func TestReferenceOfAlerts(t *testing.T) {
	var rules struct {
		Groups []struct {
			Name  string
			Rules []alertRule
		}
	}
	source := readFile(t, "../packaging/prometheus/waltz.rules.yaml")
	require.NoError(t, yaml.Unmarshal([]byte(source), &rules))

	page := alertsIntroduction
	for _, group := range rules.Groups {
		page += "\n## `" + group.Name + "`\n\n| alert | severity | meaning |\n| --- | --- | --- |\n"
		for _, rule := range group.Rules {
			if rule.Alert != "" { // the others are recording rules
				page += alertRow(t, rule)
			}
		}
	}

	require.Equal(t, strings.Count(source, "- alert: "), strings.Count(page, "\n| ["))
	requireCurrent(t, "reference/alerts.md", page)
}

var alertVariable = regexp.MustCompile(`\{\{ \$(?:labels\.)?(\w+) \}\}`)

func alertRow(t *testing.T, rule alertRule) string {
	_, runbook, found := strings.Cut(rule.Annotations["runbook_url"], "/docs/")
	require.True(t, found, "%s has no runbook in the manual", rule.Alert)
	runbook = alertVariable.ReplaceAllString(runbook, "README") // if a label chooses the runbook, link to their list

	meaning := alertVariable.ReplaceAllString(rule.Annotations["summary"], "*$1*")
	return fmt.Sprintf("| [`%s`](../%s) | %s | %s |\n", rule.Alert, runbook, rule.Labels["severity"], meaning)
}
