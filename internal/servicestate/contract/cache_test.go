package contract_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// document is the declarations of a log.
type document struct {
	data    []byte
	version int64
}

func (d *document) Declarations(context.Context) ([]byte, int64, error) {
	return d.data, d.version, nil
}

func (d *document) ReplaceDeclarations(_ context.Context, data []byte, version int64) (bool, error) {
	if version != d.version {
		return false, nil
	}
	*d = document{data, version + 1}
	return true, nil
}

func signingOn(service, instance string) func(*contract.Catalog) error {
	b := contract.Build{Service: service, ID: "1", Served: true, Kinds: []*contract.Kind{{Name: "paid"}}}
	return func(c *contract.Catalog) error {
		c.SignOn(&b, instance, time.Now())
		return nil
	}
}

func TestCacheDecodesOnlyAChangedDocument(t *testing.T) {
	log := &document{}
	_, err := contract.Update(t.Context(), log, signingOn("theirs", "a"))
	require.NoError(t, err)
	var cache contract.Cache
	renew := func() *contract.Build {
		c, err := cache.Update(t.Context(), log, signingOn("ours", "a"))
		require.NoError(t, err)
		return c.Service("theirs").Builds[0]
	}

	first := renew()
	require.Same(t, first.Kinds[0], renew().Kinds[0])
	require.EqualValues(t, 2, log.version)

	_, err = contract.Update(t.Context(), log, signingOn("theirs", "b"))
	require.NoError(t, err)
	require.Len(t, renew().Instances, 2)

	// A restore brings another document with the same version.
	restored := &document{version: log.version - 1}
	_, err = contract.Update(t.Context(), restored, signingOn("theirs", "c"))
	require.NoError(t, err)
	*log = *restored
	require.Contains(t, renew().Instances, "c")
}

func TestCacheKeepsNoChangeThatTheLogLacks(t *testing.T) {
	log := &document{}
	var cache contract.Cache
	returned, err := cache.Update(t.Context(), log, signingOn("ours", "a"))
	require.NoError(t, err)

	returned.Services[0].Builds[0].Instances["b"] = time.Now()
	_, err = cache.Update(t.Context(), log, func(c *contract.Catalog) error {
		c.Retire("ours")
		return errors.ErrUnsupported
	})
	require.Error(t, err)

	c, err := cache.Load(t.Context(), log)
	require.NoError(t, err)
	require.False(t, c.Services[0].Retired)
	require.Len(t, c.Services[0].Builds[0].Instances, 1)
}
