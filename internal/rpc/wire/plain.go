package wire

import (
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Plain makes an error of gRPC readable for people. It keeps what the network or the
// other side said, and drops the wrapping. The original error stays in the chain. Errors
// without a gRPC status are returned as they are.
func Plain(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	if s.Code() == codes.Unimplemented {
		return &plainError{"it is another kind of server than this command needs, or has another version: " + words(s), err}
	}
	return &plainError{words(s), err}
}

type plainError struct {
	text string
	err  error
}

func (e *plainError) Error() string { return e.text }
func (e *plainError) Unwrap() error { return e.err }

// words returns the message of a status. If a connection could not be made, the message
// is
//
//	connection error: desc = "transport: Error while dialing: dial tcp 10.0.0.1:7272: connect: connection refused"
//
// and words returns only its useful end.
func words(s *status.Status) string {
	text := s.Message()
	if _, quoted, ok := strings.Cut(text, "connection error: desc = "); ok {
		if inner, err := strconv.Unquote(quoted); err == nil {
			text = inner
		}
	}
	text = strings.TrimPrefix(text, "transport: ")
	text = strings.TrimPrefix(text, "Error while dialing: ")
	if text == "" {
		text = s.Code().String()
	}
	return text
}
