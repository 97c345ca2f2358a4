package gateway

import (
	"cmp"
	"errors"
	"io"
	"mime"
	"net/http"
	"os"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/share"
	"github.com/waltz-log/waltz/internal/text/textfile"
)

// The memory for a body begins with at most bodyFirstBytes, and grows by bodyGrowth whenever it is full.
const (
	bodyFirstBytes = 16 << 10
	bodyGrowth     = 4
)

// bodyBytesMax returns the size of the largest body. It has room for the largest data in base64.
func (g *gateway) bodyBytesMax() int64 { return max(8<<20, 2*g.client.Limits().DataBytesMax) }

// bodyWeight returns about how much memory an append takes: the body, the client's copy, and some for each transaction.
func bodyWeight(bytes, transactions int) int64 {
	return 2*int64(bytes) + 1024*int64(min(transactions, transactionsMax))
}

// checkHeaders returns how many bytes the body has at most.
func (g *gateway) checkHeaders(c *call) (int64, error) {
	h := c.r.Header
	if media, _, _ := mime.ParseMediaType(h.Get("Content-Type")); media != "application/json" || cmp.Or(h.Get("Content-Encoding"), "identity") != "identity" {
		return 0, problem.New(http.StatusUnsupportedMediaType, "unsupported-media-type", "send the body uncompressed, with the header Content-Type: application/json")
	}
	if h.Get("Idempotency-Key") != "" {
		return 0, problem.Invalid("the header Idempotency-Key would have no effect: give the field key or request_id")
	}
	for _, condition := range []string{"If-Match", "If-None-Match", "If-Unmodified-Since"} {
		if h.Get(condition) != "" {
			return 0, problem.Invalid("the header %s would have no effect: give locks and the field high_water_mark", condition)
		}
	}
	switch size, most := c.r.ContentLength, g.bodyBytesMax(); {
	case size > most:
		return 0, bodyTooLarge(most)
	case size < 0:
		return most, nil
	default:
		return size, nil
	}
}

func bodyTooLarge(most int64) error {
	return tooLarge("the body has more than %d bytes: send several requests", most)
}

// charge waits until an append holds weight.
func (g *gateway) charge(c *call, memory *share.Hold, weight int64) error {
	if !g.admit(c, memory, weight) {
		return problem.Busy("the gateway has too many appends in memory: try again")
	}
	return nil
}

// readBody reads a body of at most size bytes. It takes memory as the bytes arrive, so a slow caller holds little.
func (g *gateway) readBody(c *call, memory *share.Hold, size int64) ([]byte, error) {
	body := http.MaxBytesReader(c.w, c.r.Body, size)
	left := c.transferTimeout // waiting for memory is not the caller's time
	var b []byte
	for {
		room := int(min(max(bodyGrowth*int64(len(b)), bodyFirstBytes), size+1)) // one more, to see the end
		if err := g.charge(c, memory, bodyWeight(room, 0)); err != nil {
			return nil, err
		}
		b = append(make([]byte, 0, room), b...)
		deadline := time.Now().Add(left)
		var err error
		if b, err = c.fill(b, body, deadline); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, c.bodyProblem(err, size)
		}
		left = time.Until(deadline)
	}
	return textfile.Decode(b), nil
}

// fill reads until b has no capacity left.
func (c *call) fill(b []byte, body io.Reader, deadline time.Time) (_ []byte, err error) {
	control := http.NewResponseController(c.w)
	_ = control.SetReadDeadline(deadline) // it fails only without a connection
	for err == nil && len(b) < cap(b) {
		var n int
		n, err = body.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
	}
	if errors.Is(err, io.EOF) {
		_ = control.SetReadDeadline(time.Time{})
	} else if err == nil { // the rest may never be read, and the server must not wait for it forever
		_ = control.SetReadDeadline(time.Now().Add(c.transferTimeout + c.timeout))
	}
	return b, err
}

func (c *call) bodyProblem(err error, size int64) error {
	if _, is := errors.AsType[*http.MaxBytesError](err); is {
		return bodyTooLarge(size)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return problem.New(http.StatusRequestTimeout, "too-slow", "the body has not arrived within %v: send smaller requests", c.transferTimeout)
	}
	return problem.Invalid("the body is incomplete: %v", err)
}
