package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// seatsBuild returns a build whose one kind has some fields.
func seatsBuild(name string, fields ...contract.Field) *contract.Build {
	return &contract.Build{
		Service: name, ID: "5f1c", Served: true,
		Kinds:  []*contract.Kind{{Name: "sold", Header: 1, Fields: fields, Changes: []string{"seats"}}},
		Tables: []*contract.Table{{Name: "seats", Lock: "seats", Columns: "key (id text), buyer text"}},
	}
}

func editCatalog(t *testing.T, log *waltz.Client, edit func(*contract.Catalog)) {
	_, err := contract.Update(t.Context(), log, func(c *contract.Catalog) error {
		edit(c)
		return nil
	})
	require.NoError(t, err)
}

func publish(t *testing.T, log *waltz.Client, b *contract.Build, uses ...contract.Use) {
	editCatalog(t, log, func(c *contract.Catalog) {
		c.SignOn(b, "instance", time.Now())
		c.Claim(b.Service, uses)
	})
}

func TestAWaitIsShownUntilTheOtherServiceIsRetired(t *testing.T) {
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	says := func(code int, text string, args ...string) {
		t.Helper()
		commandSays(t, code, text, append(args, "--log", b.log)...)
	}
	web := seatsBuild("web", contract.Field{Path: "Fee"})
	fee := contract.Use{Kind: 1, Field: "Fee"}

	publish(t, b.client, seatsBuild("old\n"), contract.Use{Kind: 1})
	publish(t, b.client, web, fee)
	says(0, "old\\n: build 5f1c, fence 0, 1 instance\n  applies  sold (seats)\n  tables   seats\n  wrote    sold\n", "service", "list")
	says(0, `waits for "old\n"`, "service", "list")
	says(1, "lacks the field Fee", "status")

	says(1, `["old\n" "web"]`, "service", "retire", "older")
	says(1, "add --force", "service", "retire", "old\n")
	says(0, `old\n: retired`, "service", "retire", "old\n", "--force")
	says(0, "all is well", "status")

	editCatalog(t, b.client, func(c *contract.Catalog) {
		c.Sinks = []contract.Sink{{Name: "fees", Fields: []contract.SinkField{{Path: "Fee"}}}}
	})
	says(0, "fees: sink\n  reads    Fee\n", "service", "list")
	says(0, "web: build", "service", "retire", "fees", "--sink")
	says(1, `lists no sink "fees"`, "service", "retire", "fees", "--sink")

	deaf := seatsBuild("deaf")
	deaf.Kinds = nil
	deaf.Ignored = []waltz.Header{1}
	publish(t, b.client, deaf)
	says(0, "ignores  sold", "service", "list")

	indexed := seatsBuild("indexed", contract.Field{Path: "Fee"})
	indexed.Tables[0].Indexes = []contract.Index{{Name: "seats.buyer", Feature: "buyer"}}
	publish(t, b.client, indexed)
	publish(t, b.client, web, contract.Use{Kind: 1, Table: "seats"})
	says(0, `may disagree with "indexed"`, "status")

	publish(t, b.client, web, contract.Use{Kind: 1, Table: "seats", Column: "buyer"})
	says(1, `disagrees with "deaf"`, "status")
}

func TestARollbackMustFitTheOtherServices(t *testing.T) {
	t.Parallel()
	b := newBooth(newTheatre(t, "sqlite"))
	b.sell("first")
	b.options.Fence = 1
	b.sell("second")
	back := []string{"service", "fence", "booth", "--back", "--log", b.log}
	b.waltz(0, append(back, "--dry-run")...)

	current := seatsBuild("booth", contract.Field{Path: "Fee"})
	current.ID = "later"
	current.Terms.Number = 1
	editCatalog(t, b.client, func(c *contract.Catalog) {
		c.Services = []*contract.Service{{Name: "booth", Builds: []*contract.Build{current}, Former: []*contract.Build{seatsBuild("booth")}}}
	})
	publish(t, b.client, seatsBuild("web", contract.Field{Path: "Fee"}), contract.Use{Kind: 1, Field: "Fee"})

	require.Contains(t, b.waltz(1, back...), `"booth" lacks the field Fee that "web" writes`)
	require.Contains(t, b.waltz(0, append(back, "--force")...), "lacks the field Fee")
}
