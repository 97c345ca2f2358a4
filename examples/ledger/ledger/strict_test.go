package ledger_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

func TestOnlyEdition2RefusesAFieldOfALaterVersion(t *testing.T) {
	data, err := ledger.Codec{}.Encode(ledger.Entry{Kind: ledger.KindOpened, Account: 1, Currency: "CZK", BookedOn: ledger.DateOf(time.Now())})
	require.NoError(t, err)
	spaced := append([]byte(" "), data...)
	later := bytes.Replace(data, []byte("{"), []byte(`{"fee":1,`), 1)
	var e ledger.Entry

	require.NoError(t, ledger.CodecOf(1).Decode(later, &e))
	require.NoError(t, ledger.CodecOf(2).Decode(spaced, &e))
	require.ErrorIs(t, ledger.CodecOf(2).Decode(later, &e), applier.ErrOutdated)
	require.NotErrorIs(t, ledger.CodecOf(2).Decode(data[1:], &e), applier.ErrOutdated, "a malformed entry is left to the policy")
}
