package peers_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// format1 returns a catalog as logs store it, from a file that must never change. The service "counting" is what
// release 0.6.0 publishes for [counting]. The made-up service "all" has the fields that "counting" leaves empty.
func format1(t *testing.T) []byte {
	text, err := os.ReadFile("testdata/format1.json")
	require.NoError(t, err)
	return text
}

func load(t *testing.T, text []byte) (*contract.Catalog, error) {
	var document bytes.Buffer
	w := gzip.NewWriter(&document)
	_, err := w.Write(text)
	require.NoError(t, errors.Join(err, w.Close()))

	log := waltztest.New(t, 1).Client()
	_, version, err := log.Declarations(t.Context())
	require.NoError(t, err)
	_, err = log.ReplaceDeclarations(t.Context(), document.Bytes(), version)
	require.NoError(t, err)
	return contract.Load(t.Context(), log)
}

func jsonOf(t *testing.T, value any) string {
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return string(text)
}

func TestAStoredCatalogOpensWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, err := load(t, format1(t))

		require.NoError(t, err)
		require.JSONEq(t, string(format1(t)), jsonOf(t, stored))
	})
}

func TestACatalogOfALaterFormatIsNotUsed(t *testing.T) {
	_, err := load(t, []byte(`{"format": 2, "services": {}}`))

	require.ErrorContains(t, err, "they have format 2: upgrade Waltz")
	require.True(t, peers.Unusable(err))
}

// fixedLog has transactions whose times and request IDs, which salt the digests, are always the same.
type fixedLog struct {
	samples.Log
	all []waltz.Committed
}

func (l fixedLog) Bounds(context.Context, waltz.Partition) (waltz.Bounds, error) {
	return waltz.Bounds{HighWaterMark: waltz.ID(len(l.all) - 1)}, nil
}

func (l fixedLog) Fetch(context.Context, waltz.Partition, []waltz.ID) ([]waltz.Committed, error) {
	return l.all, nil
}

// Services with different releases of Waltz compare their descriptions and digests.
func TestAProgramPublishesWhatEarlierReleasesDid(t *testing.T) {
	catalog, err := load(t, format1(t))
	require.NoError(t, err)
	stored := catalog.Service("counting").Builds[0]

	program := counting(t)
	log := fixedLog{all: []waltz.Committed{
		{ID: 0, Header: program.Kinds[0].Header, Time: time.Unix(100, 0), Data: []byte(`{"N":1}`)},
		{ID: 1, Header: program.Kinds[0].Header, Time: time.Unix(200, 0), Data: []byte(`{"N":20}`)},
	}}
	sampler := samples.Sampler{Release: samples.Release{Program: program, Log: log}}

	build := peers.Describe("counting", program, &release.Release{}, 2, nil)
	build.Samples, err = sampler.Sample(t.Context(), []string{"0:0 0:1"}, nil, true)
	require.NoError(t, err)
	build.Served = true
	build.Detailed = false

	require.JSONEq(t, jsonOf(t, stored), jsonOf(t, build))
}
