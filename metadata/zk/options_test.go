package zk_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/text/safeurl/safeurltest"
	"github.com/waltz-log/waltz/metadata/zk"
)

func TestParse(t *testing.T) {
	o, err := zk.Parse("zk://bank:Tr0ub%23zebra@h1:1,h2:2/prod/waltz")
	require.NoError(t, err)
	require.Equal(t, zk.Options{Servers: []string{"h1:1", "h2:2"}, Root: "/prod/waltz", User: "bank", Password: "Tr0ub#zebra"}, o)
	for _, address := range []string{"zk://h:1", "zk://h:1/", "zk://h:1/waltz/"} {
		o, err := zk.Parse(address)
		require.NoError(t, err)
		require.Equal(t, zk.Options{Servers: []string{"h:1"}, Root: "/waltz"}, o)
	}
	o, err = zk.Parse("zks://h:1")
	require.NoError(t, err)
	require.NotNil(t, o.TLS, "an address for TLS never leads to a connection without it")
	for address, want := range map[string]string{
		"waltz://h:1/r":            "want zk://",
		"zk://h:1/r?x=y":           "want zk://",
		"zk:///r":                  "want zk://",
		"zk://h:1/a//b":            "not the path of a node",
		"zk://h:1/zookeeper":       "belongs to ZooKeeper",
		"zk://h/r":                 "not host:port",
		"zk://h:1,/r":              "not host:port",
		"zk://u@h:1/r":             "must both be set",
		"zk://u%3Ax:Tr0ub@h:1/r":   "colon",
		"zk://u:Tr0ub#zebra@h:1/r": "must be escaped",
	} {
		_, err := zk.Parse(address)
		require.ErrorContains(t, err, want, address)
		require.Empty(t, safeurltest.Found(err.Error()), address)
	}
}

func TestParseNeverShowsAPassword(t *testing.T) {
	for _, address := range safeurltest.Forms() {
		_, err := zk.Parse(address)
		require.Error(t, err, address)
		require.Empty(t, safeurltest.Found(err.Error()), address)
		if _, rest, ok := strings.Cut(address, "://"); ok {
			if _, err := zk.Parse("zk://" + rest); err != nil {
				require.Empty(t, safeurltest.Found(err.Error()), rest)
			}
		}
	}
}
