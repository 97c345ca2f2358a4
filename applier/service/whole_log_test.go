package service_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

func TestALogThatDiscardsIsRefused(t *testing.T) {
	log := "file://" + t.TempDir()
	o := service.Options{Name: "shop", Log: log + "?retention=7d", Schemes: []waltz.Scheme{embedded.Scheme}, Database: file(t)}
	_, err := service.Open(t.Context(), o, nothing[order]("ordered"))
	require.ErrorContains(t, err, "a retention and no archive")

	o.Log = log + "?archive=" + t.TempDir()
	s, err := service.Open(t.Context(), o, nothing[order]("ordered"))
	require.NoError(t, err)
	require.NoError(t, s.Close())
}
