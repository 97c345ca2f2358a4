package torture

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestEachStatementReadsThePasswordFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	d, err := parseDatabase(dbtest.PostgreSQL(t).URL("postgres") + "&password_file=" + file)
	require.NoError(t, err)

	require.ErrorContains(t, d.execute(t.Context(), "SELECT"), file)

	require.NoError(t, os.WriteFile(file, []byte(dbtest.Password), 0o600))
	require.NoError(t, d.execute(t.Context(), "SELECT"))
}
