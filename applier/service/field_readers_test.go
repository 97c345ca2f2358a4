package service_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// writingFunds returns a release that commits a private kind. Its Ignore stands for another executable.
func writingFunds[T any](ignoring ...string) []service.Event {
	kind := service.Apply("funded", func(*service.Writes, T) {}).Ignoring(ignoring...)
	return []service.Event{kind, service.Ignore(fmt.Sprintf("%T", *new(T)))}
}

func TestAWriterKeepsTheFieldsThatOthersRead(t *testing.T) {
	type (
		slim     struct{ Wallet string }
		nullable struct {
			Wallet string
			Amount *int32
		}
		omitting struct {
			Wallet string
			Amount int32 `json:",omitzero"`
		}
	)
	follow := service.Follow("funded", plainFunding, wallets)
	thank := service.Then("thank", 0, func(*service.Decision, funded) error { return service.Unchanged() })

	synctest.Test(t, func(t *testing.T) {
		writer := onSQLite(t, 1).named("writer")
		reader := writer.emptied().named("reader")
		serve := func(events ...service.Event) {
			r := reader.start(events...)
			settle()
			require.NoError(t, r.stop())
		}
		writer.after(writingFunds[funded](), funded{"a", 1})
		writer.editCatalog(func(c *contract.Catalog) {
			c.Sinks = []contract.Sink{{Name: "sums", Fields: []contract.SinkField{{Path: "Amount"}}}}
		})
		require.Contains(t, writer.findingsAt("warning", writingFunds[slim]("Amount")...), `is read by the sink "sums"`)
		serve(follow, thank)

		writer.planAndStartRefuse(`"reader" reads zero for the field Amount`, writingFunds[slim]("Amount")...)
		writer.planAndStartRefuse("can now leave nil", writingFunds[nullable]()...)
		require.Empty(t, writer.findingsAt("refusal", writingFunds[omitting]()...))
		require.Contains(t, writer.findingsAt("warning", writingFunds[omitting]()...), `"reader" (table wallets, reaction thank), and the sink "sums"`)

		// The reader goes first.
		serve(follow.OptionalFields("Amount"), thank)
		writer.after(writingFunds[nullable](), nullable{})
		require.Contains(t, reader.findingsAt("warning", follow, thank), "can now leave nil")
		writer.after(writingFunds[slim]("Amount"), slim{"a"})
		require.Empty(t, writer.catalog().Conflicts())

		// Only a build that has served may still need the field.
		reader.version(2).planAndStartRefuse("reads zero", follow, thank)
		serve(follow, thank)
		require.Len(t, writer.catalog().Conflicts(), 1)
	})
}

func TestAMistypedFollowerDoesNotBlockTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writer := onSQLite(t, 1).named("writer")
		guess := service.Follow("funded", func(*service.Writes, struct{ Amount string }) {})
		writer.emptied().named("early").start(guess)
		settle()

		require.Contains(t, writer.findingsAt("warning", bank...), `"early" can't decode the field Amount`)
		we := writer.start(bank...)
		settle()
		writer.emptied().named("late").planAndStartRefuse(`"late" can't decode the field Amount`, guess)

		we.put(funded{"a", 1})
		writer.version(2).after(bank, funded{"a", 1})
	})
}
