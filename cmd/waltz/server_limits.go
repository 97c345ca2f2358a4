package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/server"
)

// limitFlags are the limits of every command that runs a server.
type limitFlags struct {
	readerMemory  string
	subscriptions int
	locksMax      int
}

func (flags *limitFlags) addLimitFlags(cmd *command) {
	f := cmd.Flags()
	f.StringVar(&flags.readerMemory, "reader-memory", "256MiB", "memory for the records that feeds and reads hold for clients; each client gets a share")
	f.IntVar(&flags.subscriptions, "subscriptions", 10_000, "maximum number of subscriptions at a time; each client gets a share")
	config.Check(f.Lookup("reader-memory"), func(text string) error {
		if n, err := bytesize.Parse(text); err != nil || n < 16<<20 || n > 1<<40 {
			return errors.New("want a size from 16MiB to 1TiB, such as 512MiB")
		}
		return nil
	})
	config.Check(f.Lookup("subscriptions"), between(1, 1_000_000))
	f.IntVar(&flags.locksMax, "locks-max", 256, "maximum number of locks of one transaction; give all servers of a cluster the same value")
	config.Check(f.Lookup("locks-max"), between(1, record.LocksMax-1))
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

// setLimits sets the options that limitFlags stand for. The flags have checked their values.
func (flags *limitFlags) setLimits(o *server.Options) {
	bytes, _ := bytesize.Parse(flags.readerMemory)
	o.ReaderBytesMax = int(bytes)
	o.LocksMax = flags.locksMax
	o.SubscribersMax = flags.subscriptions
}
