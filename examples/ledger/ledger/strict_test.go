package ledger_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

func TestTheCodecRefusesAFieldOfALaterVersion(t *testing.T) {
	data, err := ledger.Codec{}.Encode(ledger.Entry{Kind: ledger.KindOpened, Account: 1, Currency: "CZK", BookedOn: ledger.DateOf(time.Now())})
	require.NoError(t, err)
	spaced := append([]byte(" "), data...)
	later := bytes.Replace(data, []byte("{"), []byte(`{"fee":1,`), 1)
	var e ledger.Entry

	require.NoError(t, ledger.Codec{}.Decode(spaced, &e))
	require.ErrorIs(t, ledger.Codec{}.Decode(later, &e), applier.ErrOutdated)
	require.NotErrorIs(t, ledger.Codec{}.Decode(data[1:], &e), applier.ErrOutdated, "a malformed entry is left to the policy")
}
