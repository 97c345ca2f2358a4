package embedded_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/secure/securetest"
	"github.com/waltz-log/waltz/waltz"
)

// Other processes need a certificate. This one does not, even if its options name one.
func TestOnlyOtherProcessesUseTLS(t *testing.T) {
	ca := securetest.New(t, "Waltz")
	app := ca.Issue(t, "app")
	w := open(t, small(embedded.Options{FS: vfs.NewMem(), Listen: "127.0.0.1:0", TLS: ca.Issue(t, "log"), TLSAllow: []string{"app"}}))
	require.EqualValues(t, 1, appendRaw(t, raw(t, w.Dial), 0, 2))
	addr := "waltz://" + w.Addr().String()
	_, err := waltz.Dial(t.Context(), addr, waltz.Options{})
	require.ErrorIs(t, err, waltz.ErrTLS)
	require.ErrorContains(t, err, "the server wants TLS")
	_, err = waltz.Dial(t.Context(), addr, waltz.Options{TLS: ca.Issue(t, "other")})
	require.ErrorContains(t, err, "which is for other, 127.0.0.1: bad certificate")
	c, err := waltz.Dial(t.Context(), addr, waltz.Options{TLS: app})
	require.NoError(t, err)
	require.NoError(t, c.Close())
}

func TestFilesOfTLSAreForServersOnly(t *testing.T) {
	ca := securetest.New(t, "Waltz")
	app := ca.Issue(t, "app")
	schemes := []waltz.Scheme{embedded.Scheme}
	folder := "file://" + t.TempDir()
	c, err := waltz.Dial(t.Context(), folder, waltz.Options{Schemes: schemes, TLS: app})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	_, err = waltz.Dial(t.Context(), folder+"?tls-ca="+app.CA+"&tls-cert="+app.Cert+"&tls-key="+app.Key, waltz.Options{Schemes: schemes})
	require.ErrorIs(t, err, waltz.ErrAddress)
}
