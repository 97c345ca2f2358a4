package keys

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
)

// sealedIn returns a record with a sealed value.
func sealedIn(realm int) record.Frame {
	return record.Append(nil, &record.Record{Data: fmt.Appendf(nil, "sealed1.%08x.%032x.00000001.box", realm, 1)}, nil)
}

func TestManyRealmsDoNotLengthenTheListOfLackingKeys(t *testing.T) {
	all := needs{}
	for realm := range 2 * notedMax {
		all.add(sealedIn(realm))
	}

	kept := len(all.limited())

	require.Equal(t, notedMax, kept)
}

func TestTheVerificationOfABackupWithoutKeysStopsCounting(t *testing.T) {
	v := NewVerifier(backup.Folder(t.TempDir()), backup.Outline{})
	v.pendingMax = 3

	for realm := range 10 {
		v.Visit(t.Context(), sealedIn(realm))
	}

	require.Equal(t, 3, len(v.pending)+len(v.lacking))
}
