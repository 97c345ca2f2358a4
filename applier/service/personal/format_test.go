package personal

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/waltz"
)

// These vectors were computed with Node's cryptography, as docs/reference/sealed-values.md says. Never change them.
const (
	goldenRoot  = "key1.0a0b0c0d.AQEBAQEBAQEBAQEBEP_3TKNQ4EZIp_3PgrapUMfoJrxga4QuzLNQlz2yscnr_gTmDdcAckpLoFn1Mc49"
	goldenRow   = "person.4286c8edc7215533055cd849d427f193"
	goldenKey   = "key1.01020304.AgICAgICAgICAgICDLomZq55YOcG5K9KRyBOLpYyfxqhOzP-LMVg9HWkKnI_LOWcZYoGBEvMgn_miJ39"
	goldenText  = Text("sealed1.58508365.4286c8edc7215533055cd849d427f193.01020304.AwMDAwMDAwMDAwMDQkLjLqEUQsvQ89a7r5_kjFVPyHPyVEKu6tR_427Q-ag")
	goldenToken = Token("token1.58508365.24a442b44689cc94786349add1e4810f784aae56521b05a27a1370e6bb1e0960")
)

func goldenVault(t *testing.T) *Vault {
	m, err := parseSecrets(strings.Repeat("11", 32))
	require.NoError(t, err)
	root, err := m.unwrap("vault", goldenRoot, "")
	require.NoError(t, err)

	host := extension.Host{ForbidPut: func(context.Context, error) {}}
	realm := root.realm("users")
	return &Vault{host: host, masters: m, realm: realm, realms: map[string]key{"users": realm}, store: memory{goldenRow: goldenKey}}
}

func TestTheStoredFormatsStay(t *testing.T) {
	v := goldenVault(t)

	text, err := v.Open(t.Context(), goldenText)
	require.NoError(t, err)
	again, err := v.Seal(t.Context(), "17", text)
	require.NoError(t, err)

	require.Equal(t, "Zoë Example", text)
	require.Equal(t, parse(goldenText).header, parse(again).header)
	require.Len(t, again, len(goldenText))
	require.Equal(t, goldenToken, v.Token("email", "zoe@example.com"))
	require.NotEqual(t, v.Token("a", "bc"), v.Token("ab", "c"))
	require.Equal(t, waltz.LockName("waltz.request").Text("ef614032417861638841687d2c8ecc29fc384767d41f9e7bbcdeb34f7cb347e2"), v.conceal("k", waltz.LockID{}))
}

func TestTheStoredFormOfAnErasureStays(t *testing.T) {
	v := goldenVault(t)
	v.store = memory{goldenRow: "erased"}

	_, err := v.Open(t.Context(), goldenText)

	require.ErrorIs(t, err, ErrErased)
}

func TestEveryStringReadsBackAndIsSealedDifferently(t *testing.T) {
	v := goldenVault(t)
	for n := range 34 {
		for _, unit := range []string{"a", "\x00", "\x80", "\x80\x00"} {
			want := strings.Repeat(unit, n)
			first, _ := v.Seal(t.Context(), "18", want)
			second, _ := v.Seal(t.Context(), "18", want)

			got, err := v.Open(t.Context(), first)

			require.NoError(t, err)
			require.Equal(t, want, got)
			require.NotEqual(t, first, second)
		}
	}
}

func TestNoChangedBitIsAccepted(t *testing.T) {
	v := goldenVault(t)
	flipped := func(s string, bit int) string {
		data := []byte(s)
		data[bit/8] ^= 1 << (bit % 8)
		return string(data)
	}

	for bit := range 8 * len(goldenText) {
		_, err := v.Open(t.Context(), Text(flipped(string(goldenText), bit)))
		require.Error(t, err)
		require.NotErrorIs(t, err, ErrErased)
	}
	for bit := range 8 * len(goldenKey) {
		_, err := v.masters.unwrap(goldenRow, flipped(goldenKey, bit), "")
		require.Error(t, err)
	}

	_, err := v.masters.unwrap("person."+v.realm.person("18"), goldenKey, "")
	require.Error(t, err, "a key is valid only in its own row")
}
