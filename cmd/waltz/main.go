package main

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// ballastBytes is memory that is allocated and never used. Go collects garbage whenever the heap
// has doubled. A command that streams the log keeps so little that this would happen after
// every few messages.
const ballastBytes = 16 << 20

func main() {
	ballast := make([]byte, ballastBytes)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	err := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	runtime.KeepAlive(ballast)
	os.Exit(report(err, os.Stderr))
}
