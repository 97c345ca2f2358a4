package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// flags returns one flag of each type.
func flags() *pflag.FlagSet {
	f := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.String("listen", "127.0.0.1:1", "where to listen")
	f.String("db", "", "a database: postgres://...")
	f.Int("partitions", 1, "how many")
	f.Bool("create", false, "whether to create")
	f.Duration("drain", time.Second, "how long")
	f.StringSlice("storages", nil, "which ones")
	Check(f.Lookup("listen"), func(value string) error {
		if !strings.Contains(value, ":") {
			return errors.New("want host:port")
		}
		return nil
	})
	AddFlags(f)
	return f
}

func write(t testing.TB, text string) string {
	file := filepath.Join(t.TempDir(), "waltz.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// values returns the values of all flags but --config and --print-config.
func values(f *pflag.FlagSet) map[string]string {
	all := map[string]string{}
	f.VisitAll(func(f *pflag.Flag) {
		if f.Name != fileFlag && f.Name != printFlag {
			all[f.Name] = f.Value.String()
		}
	})
	return all
}

func TestFlagThenVariableThenFile(t *testing.T) {
	file := write(t, "partitions: 4\ndrain: 4s\nlisten: file:1\nstorages: [a, 'b,c']\ndb: ${env:TEST_DB:-none}")
	t.Setenv("WALTZ_DRAIN", "3s")
	t.Setenv("WALTZ_LISTEN", "variable:1")
	t.Setenv("WALTZ_CREATE", "") // as if it were not set
	t.Setenv("WALTZ_CONFIG", file)
	f := flags()
	require.NoError(t, f.Parse([]string{"--listen", "flag:1"}))
	_, err := Load(f)
	require.NoError(t, err)
	require.Equal(t, map[string]string{
		"listen": "flag:1", "drain": "3s", "partitions": "4", "create": "false", "storages": `[a,"b,c"]`, "db": "none",
	}, values(f))
	require.True(t, f.Changed("partitions"))
	require.False(t, f.Changed("create"))
}

func TestAllMistakesAreReportedAtOnce(t *testing.T) {
	file := write(t, `listn: a:1
partitions: four
create: yes
drain: 10
db: ${env:TEST_NOT_SET}
config: other.yaml
storages: {a: b}
listen: [a:1]
`)
	t.Setenv("WALTZ_PARTITIONS", "many")
	f := flags()
	require.NoError(t, f.Parse([]string{"--config", file, "--drain", "1s"}))
	_, err := Load(f)
	require.EqualError(t, err, strings.ReplaceAll(`WALTZ_PARTITIONS "many": want a whole number
FILE:1:1: unknown key "listn": did you mean "listen"?
FILE:2:13: partitions "four": want a whole number
FILE:3:9: create "yes": want true or false
FILE:4:8: drain "10": want a time with its unit, such as 10s or 5m
FILE:5:5: db: the environment variable TEST_NOT_SET is not set
FILE:6:1: unknown key "config"
FILE:7:12: storages must be a single value
FILE:8:9: listen "a:1": want a single value`, "FILE", file))
	require.Equal(t, "1s", values(f)["drain"])
}

func TestFilesThatAreNotSettings(t *testing.T) {
	for text, says := range map[string]string{
		"":                           "",
		"# only\n\n  # comments\n":   "",
		"- a\n":                      ":1:1: the file must be a mapping",
		"drain: 1s\ndrain: 2s\n":     `:2:1: key "drain" is already in line 1`,
		"drain:\n":                   ":1:1: drain has no value",
		"drain: 1s\n---\ndrain: 2s":  "more than one document",
		"db: postgres://a: Tr0ubz\n": ":1:",
	} {
		f := flags()
		require.NoError(t, f.Parse([]string{"--config", write(t, text)}))
		_, err := Load(f)
		if says == "" {
			require.NoError(t, err, text)
			continue
		}
		require.ErrorContains(t, err, says, text)
		require.NotContains(t, err.Error(), "Tr0ubz")
	}
	f := flags()
	require.NoError(t, f.Parse([]string{"--config", "/no/such"}))
	_, err := Load(f)
	require.ErrorContains(t, err, "--config: open /no/such: no such file")
}

func TestLaterMistakesHaveAPlace(t *testing.T) {
	file := write(t, "\ndb: mysql://x")
	f := flags()
	require.NoError(t, f.Parse([]string{"--config", file, "--partitions", "7"}))
	s, err := Load(f)
	require.NoError(t, err)
	wrong := errors.New("--db: want postgres://")
	require.EqualError(t, s.Explain(wrong), file+":2:5: --db: want postgres://")
	require.ErrorIs(t, s.Explain(wrong), wrong)
	require.EqualError(t, s.Explain(errors.New("--partitions 7: too many")), "--partitions 7: too many")
	require.NoError(t, s.Explain(nil))
}

// What is printed works as a file and gives the same values, whatever they are.
func TestPrintedFileWorks(t *testing.T) {
	folder := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOf(rapid.RuneFrom([]rune("ab01 :#,[]{}'\"\\-!&*|>%@`~?=_\tä")))
		f := flags()
		require.NoError(t, f.Set("listen", ":"+text.Draw(t, "listen")))
		require.NoError(t, f.Set("drain", rapid.SampledFrom([]string{"1s", "1h2m"}).Draw(t, "drain")))
		require.NoError(t, f.Lookup("storages").Value.(pflag.SliceValue).Replace(rapid.SliceOf(text).Draw(t, "storages")))
		f.Lookup("storages").Changed = true
		s, err := Load(f)
		require.NoError(t, err)
		var out bytes.Buffer
		require.NoError(t, s.Print(&out, "waltz test"))
		file := filepath.Join(folder, "printed.yaml")
		require.NoError(t, os.WriteFile(file, out.Bytes(), 0o600))
		again := flags()
		require.NoError(t, again.Parse([]string{"--config", file}))
		_, err = Load(again)
		require.NoError(t, err, "%s", &out)
		require.Equal(t, values(f), values(again), "%s", &out)
	})
}

func TestPrintedFileHasNoPassword(t *testing.T) {
	t.Setenv("TEST_PW", "Tr0ubz")
	for written, printed := range map[string]string{
		"postgres://a:Tr0ubz@h/d":                   "db: ${env:WALTZ_DB} # not shown, as it may hold a password: set WALTZ_DB",
		"postgres://a:${env:TEST_PW}@h/d":           "db: postgres://a:${env:TEST_PW}@h/d # from ",
		"postgres://a:x${env:TEST_PW}@h/d":          "db: ${env:WALTZ_DB} # not shown",
		"postgres://h/d?password=Tr0ubz":            "db: ${env:WALTZ_DB} # not shown",
		"postgres://h/d":                            "db: postgres://h/d # from ",
		"waltz://h:1?tls-ca=a&tls-cert=b&tls-key=c": "db: waltz://h:1?tls-ca=a&tls-cert=b&tls-key=c # from ",
	} {
		f := flags()
		require.NoError(t, f.Parse([]string{"--config", write(t, "db: "+written)}))
		s, err := Load(f)
		require.NoError(t, err)
		var out bytes.Buffer
		require.NoError(t, s.Print(&out, "waltz test"))
		require.Contains(t, strings.ReplaceAll(out.String(), "'", ""), printed)
		require.NotContains(t, out.String(), "Tr0ubz")
	}
}

func TestMistypedVariables(t *testing.T) {
	for name := range map[string]bool{"WALTZ_LISTN": true, "WALTZ_PORT": true, "WALTZ_SERVICE_HOST": true, "WALTZ_LISTEN": true} {
		t.Setenv(name, "a:1")
	}
	f := flags()
	s, err := Load(f)
	require.NoError(t, err)
	require.Equal(t, []string{"the environment variable WALTZ_LISTN is not used: did you mean WALTZ_LISTEN?"}, s.Mistyped())
}

func TestAdviceOnSyntaxRepeatsNoValue(t *testing.T) {
	f := flags()
	require.NoError(t, f.Parse([]string{"--config", write(t, "db: Tr0ubz: x\n")}))
	_, err := Load(f)
	require.ErrorContains(t, err, "single quotes")
	require.NotContains(t, err.Error(), "Tr0ubz")
}
