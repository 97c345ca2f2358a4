package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// sameFlag repeats a flag of cmd for a command in a message, after a space. It returns "" if the
// flag is not set. A value that may hold a secret becomes a placeholder: without its user and
// parameters, an address would look right and connect in another way.
func sameFlag(cmd *cobra.Command, name string) string {
	value := cmd.Flag(name).Value.String()
	switch {
	case value == "":
		return ""
	case safeurl.Show(value) != value:
		return " --" + name + " <as before>"
	}
	return " --" + name + " " + shell.Quote(value)
}

// sameTLS is sameFlag for the flags of TLS.
func sameTLS(cmd *cobra.Command) (flags string) {
	for _, name := range secure.Names {
		flags += sameFlag(cmd, name)
	}
	return flags
}

// connecting matches a command in a message, up to the address to which it connects.
var connecting = regexp.MustCompile(`waltz (cluster|storage|server)( [a-z][a-z-]*)+ --(server|zk|metadata|storage) \S+|waltz status --log \S+`)

// withTLS adds the TLS flags of cmd to the commands in a message. Many messages are written by a
// server, which does not know the operator's files.
func withTLS(cmd *cobra.Command, message string) string {
	flags := sameTLS(cmd)
	if flags == "" {
		return message
	}
	return connecting.ReplaceAllStringFunc(message, func(command string) string {
		if strings.HasPrefix(command, "waltz server ") { // it must not run with the operator's certificate
			return command + " <the TLS flags of the server>"
		}
		return command + flags
	})
}

// replicasWithTLS is withTLS for the problems of replicas.
func replicasWithTLS(cmd *cobra.Command, all []admin.Replica) {
	for i := range all {
		all[i].Problem = withTLS(cmd, all[i].Problem)
	}
}

// errorWithTLS is withTLS for an error, which may be nil.
func errorWithTLS(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	return &rewordedError{withTLS(cmd, err.Error()), err}
}

// rewordedError gives an error another text.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }
