package zk_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
)

func read(t *testing.T, file string) []byte {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return text
}

// config returns the settings of a client that trusts the authority in a file, and has a
// certificate if f names one.
func config(t *testing.T, ca string, f secure.Files) func() *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(t, c.RootCAs.AppendCertsFromPEM(read(t, ca)))
	if f.Cert != "" {
		own, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		require.NoError(t, err)
		c.Certificates = []tls.Certificate{own}
	}
	return func() *tls.Config { return c }
}

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	ours, other := securetest.New(t, "ours"), securetest.New(t, "other")
	server := ours.Issue(t)
	o, err := zk.Parse("zks://" + dbtest.SecureZooKeeper(t, ours.File, server.Cert, server.Key))
	require.NoError(t, err)
	o.TLS = config(t, ours.File, ours.Issue(t))
	s, err := zk.Open(o)
	require.NoError(t, err)
	_, _, err = s.Get(testContext(t), "k")
	require.ErrorIs(t, err, metadata.ErrNotFound)
	require.NoError(t, s.Close())

	for _, wrong := range []struct {
		config func() *tls.Config
		reason string
	}{
		{config(t, ours.File, secure.Files{}), "remote error: tls"},
		{config(t, ours.File, other.Issue(t)), "remote error: tls"},
		{config(t, other.File, ours.Issue(t)), "unknown authority"},
	} {
		ctx, cancel := context.WithCancelCause(testContext(t))
		o.TLS, o.Logger = wrong.config, slog.New(slog.NewTextHandler(logFunc(func(line string) {
			if strings.Contains(line, wrong.reason) {
				cancel(errRefused)
			}
		}), &slog.HandlerOptions{Level: slog.LevelDebug}))
		s, err := zk.Open(o)
		require.NoError(t, err)
		_, _, err = s.Get(ctx, "k")
		require.ErrorIs(t, err, errRefused, wrong.reason)
		require.NoError(t, s.Close())
	}
}

var errRefused = errors.New("refused for the right reason")

// logFunc gets each line of a log.
type logFunc func(line string)

func (f logFunc) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}
