// Command apps has the applications that the tests build with each release's library. The variable APP chooses one.
// WALTZ_LOG and WALTZ_DB have its addresses, and a service takes --listen. Other variables stand for edits of the source.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"strconv"
	"syscall"
)

func main() {
	applications := map[string]func(context.Context) error{
		"client":  runClient,
		"feeder":  runFeeder,
		"hall":    runHall,
		"members": runMembers,
		"seats":   runSeats,
		"shop":    runShop,
		"teller":  runTeller,
		"till":    runTill,
		"users":   runUsers,
		"wallet":  runWallet,
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT)
	err := applications[os.Getenv("APP")](ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// number returns the value of a variable, or 0 if it is not set.
func number(variable string) int {
	n, _ := strconv.Atoi(os.Getenv(variable))
	return n
}

// setEdition copies the variable EDITION into the options, if the release has editions.
func setEdition(options any) {
	if field := reflect.ValueOf(options).Elem().FieldByName("Edition"); field.IsValid() {
		field.SetInt(int64(number("EDITION")))
	}
}
