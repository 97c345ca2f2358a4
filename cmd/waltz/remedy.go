package main

import (
	"errors"
	"strings"

	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// sameFlag repeats a flag for a command in a message, after a space. It returns "" if the
// flag is not set. A value that may hold a secret becomes a placeholder: without its user and
// parameters, an address would look right and connect in another way.
func sameFlag(name, value string) string {
	switch {
	case value == "":
		return ""
	case safeurl.Show(value) != value:
		return " --" + name + " <as before>"
	}
	return " --" + name + " " + shell.Quote(value)
}

// sameTLS is sameFlag for the flags of TLS.
func sameTLS(cmd *invocation) string {
	return sameFlag("tls-ca", cmd.tls.CA) + sameFlag("tls-cert", cmd.tls.Cert) + sameFlag("tls-key", cmd.tls.Key)
}

// errorWithTLS adds the TLS flags of cmd to the commands that an error advises. err may be nil.
func errorWithTLS(cmd *invocation, err error) error {
	remedy, has := errors.AsType[*admin.RemedyError](err)
	if !has {
		return err
	}
	text := err.Error()
	for _, command := range remedy.Commands {
		text = strings.Replace(text, command, command+sameTLS(cmd), 1)
	}
	return &rewordedError{text, err}
}

// rewordedError gives an error another text.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }
