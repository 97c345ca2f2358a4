package secure

import (
	"slices"

	"google.golang.org/grpc/metadata"
)

// A process with a policy answers each unary call with this header.
const (
	policyHeader = "waltz-policy"
	policyOn     = "on"
)

// PolicyHeader returns the header with which a process says that it checks roles.
func PolicyHeader() metadata.MD { return metadata.Pairs(policyHeader, policyOn) }

// HasPolicy reports whether the process that answered a unary call checks roles. header is
// what grpc.Header has received in that call.
func HasPolicy(header metadata.MD) bool {
	return slices.Contains(header.Get(policyHeader), policyOn)
}
