package model

import (
	"fmt"
	"slices"
)

// Rule is an earlier function of a kind. It holds for the transactions that were committed while the
// fence was below Before.
type Rule struct {
	Before int
	Kind   *Kind // the kind with that function
}

// Under returns the kind with the function that holds under a fence.
func (k *Kind) Under(fence int) *Kind {
	for _, r := range k.Rules {
		if fence < r.Before {
			return r.Kind
		}
	}
	return k
}

// addRules gives kinds their earlier functions. It is called when all kinds are known.
func (p *Program) addRules(earlier []Declaration) error {
	for _, d := range earlier {
		k := p.ByType[d.Type]
		if k == nil || k.Write == nil {
			return fmt.Errorf("Before(%d) is for a %s, and the service has no such kind of transaction: declare it with Apply", d.Before, d.Type)
		}
		for _, s := range d.Subjects {
			if slices.Contains(k.AlsoChanges, s) {
				return fmt.Errorf("Before(%d) is for the Apply of the kind %q, and names the table %s of its Follow: after an edit of that Follow, raise Options.Version instead", d.Before, k.Name, s.Name())
			}
			if !slices.Contains(k.Subjects, s) {
				k.Subjects = append(slices.Clip(k.Subjects), s) // other programs share the slice
			}
		}
	}
	for _, d := range earlier {
		k := p.ByType[d.Type]
		if slices.ContainsFunc(k.Rules, func(r Rule) bool { return r.Before == d.Before }) {
			return fmt.Errorf("the kind %q has two functions for Before(%d): keep one", k.Name, d.Before)
		}
		old := k.Declaration
		old.Write = d.Write
		k.Rules = append(k.Rules, Rule{d.Before, newKind(old)})
		slices.SortFunc(k.Rules, func(a, b Rule) int { return a.Before - b.Before })
	}
	return nil
}

// CheckRules returns an error if an earlier function would hold for the program's own transactions.
func (p *Program) CheckRules(fence int) error {
	for _, k := range p.Kinds {
		for _, r := range k.Rules {
			if r.Before < 1 || r.Before > fence {
				return fmt.Errorf("the kind %q has a function for Before(%d), and Options.Fence is %d: the number in Before must be from 1 to Options.Fence; use the Fence of the release that has corrected the function", k.Name, r.Before, fence)
			}
		}
	}
	return nil
}
