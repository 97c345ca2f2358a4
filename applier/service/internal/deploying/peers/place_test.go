package peers_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/peers"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestALocalAddressIsAnotherPlaceOnEachMachine(t *testing.T) {
	file := filepath.Join(t.TempDir(), "app.db")
	placesOf := func(address, machine string) []string {
		open := func() (*sql.DB, error) { return sql.Open("sqlite", file) }
		places, err := peers.Locator{Open: open, Dialect: sqldialect.SQLite, Address: address, Machine: machine}.Locate(t.Context())
		require.NoError(t, err)
		return places
	}

	for address, isSame := range map[string]bool{
		"postgres://app@db:5432/app":        true,
		"postgres://app@127.0.0.1:5432/app": false,
		"postgres://app@[::1]/app":          false,
		"mysql://app@localhost/app":         false,
		"postgres:///app?host=/run/db":      false,
	} {
		require.Equal(t, isSame, slices.Equal(placesOf(address, "production"), placesOf(address, "laptop")), address)
	}
}

func TestAnInstanceWithASiteStoresEachNewPlaceOfItsDatabase(t *testing.T) {
	var stored registry.Observed
	m := peers.NewMember(peers.Options{Note: func(_ context.Context, change func(*registry.Observed)) error {
		change(&stored)
		return nil
	}})
	restarts := 0
	m.Vouch(func(context.Context) ([]string, error) {
		return []string{fmt.Sprint("server ", restarts), "address"}, nil
	})

	for restarts = range 40 {
		m.Identify(t.Context(), contract.Database{}, "a")

		require.Subset(t, stored.Places, []string{fmt.Sprint("server ", restarts), "address"})
	}
}
