package objectstore_test

import (
	"path/filepath"
	"testing"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/archive/objectstore/storetest"
)

func TestFolderKeepsTheContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, objectstore.Folder(filepath.Join(t.TempDir(), "new")))
}
