package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

func run(t *testing.T, dir string, words ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", cmd, out)
	return string(out)
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, files, pattern)
	return files
}

func services(t *testing.T) []string { return glob(t, "systemd/*.service") }

// setting returns the values of a key in a unit's file, separated by spaces.
func setting(t *testing.T, unit, key string) string {
	var values []string
	for _, line := range regexp.MustCompile(`(?m)^`+key+`=(.*)$`).FindAllStringSubmatch(read(t, unit), -1) {
		values = append(values, line[1])
	}
	return strings.Join(values, " ")
}

// sample returns the keys of a configuration file.
func sample(t *testing.T, file string) (keys map[string]any) {
	require.NoError(t, yaml.Unmarshal([]byte(read(t, file)), &keys))
	return keys
}

// A Go program exits with 2 after a panic or a fatal error.
func TestCrashedProcessIsAlwaysRestarted(t *testing.T) {
	for _, unit := range services(t) {
		require.Equal(t, "on-failure", setting(t, unit, "Restart"), unit)
		require.NotContains(t, setting(t, unit, "RestartPreventExitStatus"), "2", unit)
		require.Equal(t, "0", setting(t, unit, "StartLimitIntervalSec"), unit)
	}
}

func TestUnitsShareNoUserFolderOrSecrets(t *testing.T) {
	const verify = "systemd/waltz-backup-verify.service"
	for _, key := range []string{"User", "Group", "StateDirectory", "EnvironmentFile"} {
		require.Equal(t, setting(t, "systemd/waltz-backup.service", key), setting(t, verify, key))
		var taken []string
		for _, unit := range services(t) {
			if unit == verify {
				continue
			}
			value := setting(t, unit, key)
			require.NotEmpty(t, value, "%s of %s", key, unit)
			require.NotContains(t, taken, value, unit)
			taken = append(taken, value)
		}
	}
}

// An upgrade replaces the files that the operator has not edited. Another dir would be an empty log.
func TestUpgradeChangesNoValueOfASample(t *testing.T) {
	for _, old := range glob(t, "testdata/shared-user/etc/*.yaml") {
		require.Equal(t, sample(t, old), sample(t, "etc/"+filepath.Base(old)), old)
	}
}

func TestManualScrapesTheAddressesOfTheSamples(t *testing.T) {
	manual := read(t, "../docs/operating/monitoring.md")
	for _, file := range glob(t, "etc/*.yaml") {
		target := "targets: [" + sample(t, file)["metrics-listen"].(string) + "]"
		require.True(t, strings.Contains(manual, target), "%s of %s", target, file)
	}
}
