package sinks

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// buildCards builds a sink that reads an optional field of the kind charged, and a second kind.
func buildCards(t *testing.T, client *waltz.Client, field, kind, more string) error {
	const text = `
sink: s
source: { kinds: { charged: { card: int64, note: text?, %s: int64? }, %s: { card: int64 } }, %s }
views:
  - { table: t, kind: charged, key: { card: d.card }, add: { n: 'coalesce(d.%[1]s, 0)' } }
  - { table: u, kind: %[2]s, key: { card: d.card }, count: n }`
	s, err := Parse("s.yaml", fmt.Appendf(nil, text, field, kind, more), Options{DB: "sqlite://" + t.TempDir() + "/s.db"})
	require.NoError(t, err)
	_, err = s.Build(t.Context(), client, BuildOptions{})
	return err
}

func TestABuildIsRefusedIfTheEventsContradictAName(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 2)
	client := log.Client()
	put := func(kind, data string) {
		log.Append(1, waltz.Transaction{Header: waltz.NewKind[int](kind).Header, Data: []byte(data), Locks: []waltz.Lock{waltz.LockName("card").ID(7).Append()}})
	}

	put("charged", `{"card":7,"note":"a"}`)
	require.NoError(t, buildCards(t, client, "coupon", "returned", ""), "the log has no other name")

	put("charged", `{"card":7,"discount":5}`)
	put("refunded", `{"card":7}`)
	require.NoError(t, buildCards(t, client, "discount", "refunded", ""))
	require.ErrorContains(t, buildCards(t, client, "coupon", "refunded", ""), `no event has the field "coupon", so it is always null, but the writers have ["discount"]`)
	require.ErrorContains(t, buildCards(t, client, "discount", "cancelled", ""), `SINK092 no event has the kind "cancelled"`)

	require.NoError(t, buildCards(t, client, "coupon", "cancelled", "rare: [coupon, cancelled]"))
	require.NoError(t, buildCards(t, client, "discount", "cancelled", "ignore: [refunded]"))
	require.NoError(t, client.DeclareKinds(t.Context(), "cancelled"))
	require.NoError(t, buildCards(t, client, "discount", "cancelled", ""), "a writer has declared the kind")
}

func TestABuildIsRefusedIfTheDeclarationsContradictAName(t *testing.T) {
	t.Parallel()
	client := waltztest.New(t, 1).Client()
	require.NoError(t, client.DeclareKinds(t.Context(), "charged", "refunded"))
	charged := &contract.Kind{Name: "charged", Header: waltz.NewKind[int]("charged").Header, Fields: []contract.Field{{Path: "card"}, {Path: "discount"}}}
	_, err := contract.Update(t.Context(), client, func(c *contract.Catalog) error {
		c.Services = []*contract.Service{{Name: "cards", Builds: []*contract.Build{{Service: "cards", Served: true, Kinds: []*contract.Kind{charged}}}}}
		return nil
	})
	require.NoError(t, err)

	require.NoError(t, buildCards(t, client, "discount", "refunded", ""))
	require.ErrorContains(t, buildCards(t, client, "discuont", "refunded", ""), `the writers have ["discount"]`)
	require.ErrorContains(t, buildCards(t, client, "discount", "refundd", ""), `the log has "refunded"`)
}
