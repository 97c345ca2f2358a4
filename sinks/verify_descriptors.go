package sinks

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// acceptDescriptors ends [Version.Unverified] if a verification has found all rows of the tables right.
func (s *spec) acceptDescriptors(ctx context.Context, r *registry.Registry, results []Verified) error {
	doubtful := func(v Verified) bool { return strings.HasPrefix(v.Check, "table ") && (v.Differs || v.SampleOf > 0) }
	if s.rules.Descriptors == nil || slices.ContainsFunc(results, doubtful) {
		return nil
	}

	v, err := r.Find(ctx, s.rules.Name, s.rules.Version)
	if err != nil {
		return err
	}
	if l := s.layout(r.Dialect, len(v.Start)); v.Unverified(s.rules) && v.Fits(l) == nil {
		return r.AcceptDescriptors(ctx, v, l)
	}
	return nil
}
