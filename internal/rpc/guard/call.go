package guard

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// Inside is the result of the handshake with a client in the same process. It has all roles.
type Inside struct{ credentials.CommonAuthInfo }

// AuthType implements credentials.AuthInfo.
func (Inside) AuthType() string { return "inside" }

// Call is one call of a method, with its caller.
type Call struct {
	guard  *Guard
	method string
	rule   rule
	caller policy.Caller
	from   net.Addr
	inside bool
}

func (g *Guard) newCall(ctx context.Context, method string, r rule) *Call {
	c := &Call{guard: g, method: method, rule: r}
	if p, known := peer.FromContext(ctx); known {
		c.caller, c.from = policy.NewCaller(secure.NamesOf(p)...), p.Addr
		_, c.inside = p.AuthInfo.(Inside)
	}
	if r.audit == sessions {
		c.rule.audit = notLogged
		if g.file != nil && g.file.Policy().Check(c.caller, policy.Need{Roles: policy.Member}) != nil {
			c.rule.audit = changes
		}
	}
	return c
}

type callKey struct{}

// CallOf returns the call of an append stream's context. It is nil if there is no policy.
func CallOf(ctx context.Context) *Call {
	c, _ := ctx.Value(callKey{}).(*Call)
	return c
}

// Check returns an error unless the caller has, at this moment, the method's role for a
// partition. A nil Call has all roles.
func (c *Call) Check(p txn.Partition) error {
	if c == nil {
		return nil
	}
	return c.check(c.rule.roles.In(p))
}

// CheckAdmin is like [Call.Check], for the role admin.
func (c *Call) CheckAdmin() error {
	if c == nil {
		return nil
	}
	return c.check(policy.Need{Roles: policy.Admin})
}

func (c *Call) check(n policy.Need) error {
	if c.guard.file == nil || c.inside {
		return nil
	}
	err := c.guard.file.Policy().Check(c.caller, n)
	if err != nil {
		c.guard.denied(c, err)
	}
	return err
}

// admit is check with the error that ends a gRPC call.
func (c *Call) admit(n policy.Need) error {
	if err := c.check(n); err != nil {
		return wire.Status(wire.Deny(err))
	}
	return nil
}

// need returns what a request needs.
func (r rule) need(request any) policy.Need {
	if r.scope != ofPartition {
		return policy.Need{Roles: r.roles}
	}
	if named, is := request.(interface{ GetPartition() int32 }); is {
		return r.roles.In(txn.Partition(named.GetPartition()))
	}
	return policy.Need{}
}

func (c *Call) attributes() []any {
	caller := cmp.Or(c.caller.String(), "(no certificate)")
	return []any{"call", c.method[strings.LastIndexByte(c.method, '.')+1:], "caller", caller, "from", c.from}
}

func (c *Call) level() slog.Level {
	if c.rule.audit == changes {
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// begin logs an administrative call before it does anything, since it may end the process.
func (c *Call) begin(ctx context.Context, request any) {
	if c.rule.audit != notLogged && c.guard.log.Enabled(ctx, c.level()) {
		c.guard.log.Log(ctx, c.level(), "administrative call", append(c.attributes(), "request", fmt.Sprintf("%.1000v", request))...)
	}
}

// end logs an administrative call that has failed.
func (c *Call) end(ctx context.Context, err error) {
	if c.rule.audit != notLogged && err != nil {
		c.guard.log.Log(ctx, c.level(), "administrative call failed", append(c.attributes(), "error", wire.Plain(err))...)
	}
}
