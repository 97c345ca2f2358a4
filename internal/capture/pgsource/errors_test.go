package pgsource_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestAFullProxyIsTransient(t *testing.T) {
	d := newDatabase(t)

	_, err := d.source(dbtest.LimitedProxy(t, d.url, 0)).Connect(t.Context())

	require.True(t, pgsource.Transient(err), "%v", err)
}

func TestAFailedLoginIsTransientOnlyAfterASuccess(t *testing.T) {
	d := newDatabase(t)
	file := filepath.Join(t.TempDir(), "password")
	address := d.url + "&password_file=" + file
	logIn := func() error { return d.source(address).With(t.Context(), func(*pgsource.Conn) error { return nil }) }

	require.ErrorContains(t, logIn(), file)
	require.False(t, pgsource.Transient(logIn()))

	require.NoError(t, os.WriteFile(file, []byte("secret"), 0o600))
	_, stop := d.source(address).Follow(nil)
	defer stop()
	require.NoError(t, logIn())

	require.NoError(t, os.Remove(file))
	require.True(t, pgsource.Transient(logIn()))
	require.False(t, pgsource.Closing(logIn()), "the running stream is still good")
}
