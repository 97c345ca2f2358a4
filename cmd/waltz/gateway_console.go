package main

import (
	"net/http"

	"github.com/spf13/cobra"
)

// consoleFlags are the flags of the console, for waltz gateway and waltz dev.
func consoleFlags(*cobra.Command) {}

// consoleHandler returns what serves all paths outside /v1/. stop is called after the last request.
func consoleHandler(*cobra.Command, servedLog) (_ http.Handler, stop func() error, _ error) {
	return http.NotFoundHandler(), func() error { return nil }, nil
}
