// Package problem writes the errors of the gateway as problem documents (RFC 9457).
package problem

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
)

// ContentType is the media type of a problem document.
const ContentType = "application/problem+json"

// typePrefix and a code make the type of a problem. Programs compare it, so it never changes.
const typePrefix = "https://github.com/waltz-log/waltz/blob/main/docs/http.md#"

// Problem is an error for a caller of the gateway.
type Problem struct {
	Status int            // of HTTP
	Code   string         // what programs compare, such as "lock-conflict"; it gives type and title
	Detail string         // for people: what has happened, and what to do
	Fields map[string]any // further members of the document
}

// New returns a problem whose detail is formatted as by [fmt.Sprintf].
func New(status int, code, format string, args ...any) *Problem {
	return &Problem{Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
}

// With adds a member to the document, and returns p.
func (p *Problem) With(name string, value any) *Problem {
	if p.Fields == nil {
		p.Fields = map[string]any{}
	}
	p.Fields[name] = value
	return p
}

func (p *Problem) Error() string { return p.Detail }

// MarshalJSON returns the document. Its members are sorted by name.
func (p *Problem) MarshalJSON() ([]byte, error) {
	all := map[string]any{
		"type": typePrefix + p.Code, "title": strings.ReplaceAll(p.Code, "-", " "),
		"status": p.Status, "code": p.Code, "detail": p.Detail,
	}
	maps.Copy(all, p.Fields)
	return json.Marshal(all)
}

// Write answers a request with the problem. It keeps headers that are set already, such as Retry-After.
func (p *Problem) Write(w http.ResponseWriter) {
	body, err := p.MarshalJSON()
	if err != nil {
		New(http.StatusInternalServerError, "internal", "%s (and its details can't be written: %v)", p.Detail, err).Write(w)
		return
	}
	SetHeaders(w, ContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	w.WriteHeader(p.Status)
	_, _ = w.Write(append(body, '\n')) // it fails only if the caller has gone
}

// SetHeaders sets the headers that problems share with all other answers of the HTTP interface.
func SetHeaders(w http.ResponseWriter, contentType string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

// Invalid returns the problem for a mistake in the request.
func Invalid(format string, args ...any) *Problem {
	return New(http.StatusBadRequest, "invalid", format, args...)
}

// NotFound returns the problem for something that does not exist.
func NotFound(format string, args ...any) *Problem {
	return New(http.StatusNotFound, "not-found", format, args...)
}

// Busy returns the problem for a limit that is reached for now.
func Busy(format string, args ...any) *Problem {
	return New(http.StatusServiceUnavailable, "busy", format, args...)
}

// Unavailable returns the problem for a log or database that does not answer.
func Unavailable(format string, args ...any) *Problem {
	return New(http.StatusServiceUnavailable, "unavailable", format, args...)
}
