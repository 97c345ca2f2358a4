package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/server"
)

// readerFlags are the flags of every command that serves feeds and reads.
func readerFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String("reader-memory", "256MiB", "memory for the records that feeds and reads hold for clients; each client gets a share")
	f.Int("subscriptions", 10_000, "maximum number of subscriptions at a time; each client gets a share")
	config.Check(f.Lookup("reader-memory"), func(text string) error {
		if n, err := bytesize.Parse(text); err != nil || n < 16<<20 || n > 1<<40 {
			return errors.New("want a size from 16MiB to 1TiB, such as 512MiB")
		}
		return nil
	})
	config.Check(f.Lookup("subscriptions"), between(1, 1_000_000))
}

// between returns the check of a flag with a whole number.
func between(least, most int) func(string) error {
	return func(text string) error {
		if n, err := strconv.Atoi(text); err != nil || n < least || n > most {
			return fmt.Errorf("want %d to %d", least, most)
		}
		return nil
	}
}

// limitReaders sets the options that readerFlags stand for. The flags have checked their values.
func limitReaders(cmd *cobra.Command, o *server.Options) {
	bytes, _ := bytesize.Parse(cmd.Flag("reader-memory").Value.String())
	o.ReaderBytesMax = int(bytes)
	o.SubscribersMax, _ = cmd.Flags().GetInt("subscriptions")
}
