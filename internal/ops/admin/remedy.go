package admin

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// RemedyError is an error whose text advises commands that connect to a storage node.
type RemedyError struct {
	Err      error
	Commands []string // as the text has them
}

func (e *RemedyError) Error() string { return e.Err.Error() }
func (e *RemedyError) Unwrap() error { return e.Err }

// WithTLS returns an operator whose statuses and reports advise commands with the caller's TLS
// flags. A server does not know these flags. Each flag begins with a space.
func WithTLS(o Operator, flags string) Operator { return tlsOperator{o, flags} }

type tlsOperator struct {
	Operator
	flags string
}

func (o tlsOperator) Status(ctx context.Context, partitions []txn.Partition) (Status, error) {
	s, err := o.Operator.Status(ctx, partitions)
	s.AddTLS(o.flags)
	return s, err
}

func (o tlsOperator) Survey(ctx context.Context, partitions []txn.Partition) (Status, error) {
	s, err := o.Operator.Survey(ctx, partitions)
	s.AddTLS(o.flags)
	return s, err
}

func (o tlsOperator) ForceRecover(ctx context.Context, p txn.Partition, r Recover) (Report, error) {
	report, err := o.Operator.ForceRecover(ctx, p, r)
	addTLS(report.Replicas, o.flags)
	return report, err
}

// AddTLS adds TLS flags to the commands of the replicas and of all findings, as [WithTLS] does, unless they have some.
func (s *Status) AddTLS(flags string) {
	if s.tlsFlags != "" {
		return
	}
	s.tlsFlags = flags
	for _, p := range s.States {
		addTLS(p.Replicas, flags)
	}
}

func addTLS(replicas []Replica, flags string) {
	for i := range replicas {
		if r := &replicas[i]; r.Command != "" {
			r.Problem += flags
			r.Command += flags
		}
	}
}

// advise ends the problem of a replica with the command that solves the problem.
func (r *Replica) advise(command string) {
	r.Problem += ": " + command
	r.Command = command
}

// availabilityOn returns the command that takes a replica back into service.
func availabilityOn(address string, p txn.Partition) string {
	return fmt.Sprintf("waltz storage availability on --storage %s --partition %d", address, p)
}
