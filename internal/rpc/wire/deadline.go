package wire

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// AwaitDeadline waits for ctx to end if its deadline has passed. Otherwise it returns at once.
//
// gRPC and the server watch the deadline themselves, so a call can fail for lack of time
// while ctx.Err is still nil. After AwaitDeadline, ctx.Err tells whether time ran out.
func AwaitDeadline(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); !ok || time.Now().Before(deadline) {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(time.Second): // an application's own type of context may never end
	}
}

// WithAwaitDeadline makes a connection call [AwaitDeadline] after each unary call that fails.
func WithAwaitDeadline() grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := call(ctx, method, in, out, conn, opts...)
		if err != nil {
			AwaitDeadline(ctx)
		}
		return err
	})
}
