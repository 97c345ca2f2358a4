package embedded_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
)

func TestACopyWritesTheArchiveOnlyOnceItIsAssigned(t *testing.T) {
	o := embedded.Options{Dir: t.TempDir(), Retention: "7d", Archive: t.TempDir()}
	store := objectstore.Folder(o.Archive)
	openRetained(t, o).close()
	copied := embedded.Options{Dir: t.TempDir()}
	require.NoError(t, os.CopyFS(copied.Dir, os.DirFS(o.Dir)))

	r := openRetained(t, copied)
	require.ErrorContains(t, writerlock.CheckClient(t.Context(), store, r.Client), "another writer")
	r.add(1)
	r.says("another writer")
	r.close()
	require.Zero(t, archived(t, o.Archive))

	token := regexp.MustCompile(`--writer (\w+)`).FindStringSubmatch(r.said.String())[1]
	require.NoError(t, writerlock.Assign(t.Context(), store, token))
	openRetained(t, copied).close()
	require.EqualValues(t, 1, archived(t, o.Archive))
	openRetained(t, o).says("another writer")
}
