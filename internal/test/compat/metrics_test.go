//go:build compat

package compat

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	runtimeMetric = regexp.MustCompile(`(?m)^(# TYPE )?(go|process)_.*`)
	metricType    = regexp.MustCompile(`(?m)^# TYPE (\w+ \w+)$`)
	metricSample  = regexp.MustCompile(`(?m)^(\w+)\{(.*)\} `)
	labelValue    = regexp.MustCompile(`="(\\.|[^"\\])*"`)
)

// metricsOf returns the name, type and labels of each metric that a process serves at host:port,
// apart from those of the Go runtime.
func metricsOf(t *testing.T, name, address string) (shown []string) {
	_, text, err := request(patient(t), "GET", "http://"+address+"/metrics", "", "")
	require.NoError(t, err)
	text = runtimeMetric.ReplaceAllString(text, "")
	require.Regexp(t, metricType, text, name)
	for _, m := range metricType.FindAllStringSubmatch(text, -1) {
		shown = append(shown, name+" has metric "+m[1])
	}
	for _, m := range metricSample.FindAllStringSubmatch(text, -1) {
		for label := range strings.SplitSeq(labelValue.ReplaceAllString(m[2], ""), ",") {
			shown = append(shown, name+" has metric "+m[1]+" with label "+label)
		}
	}
	return shown
}
