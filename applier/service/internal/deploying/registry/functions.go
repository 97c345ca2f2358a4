package registry

import "github.com/waltz-log/waltz/waltz"

// Functions is what is known about the functions that have written the tables. Package samples describes it.
// Release 0.4.0 erases it when it stores the record, and a later release then takes new samples.
type Functions struct {
	Samples map[waltz.Header][]string `json:"samples,omitempty"`
	// Builds has the last executables that have run, and have agreed with the samples.
	Builds []string `json:"builds,omitempty"`
	// Unstable has the kinds whose function was not deterministic, with the Fence of that program.
	Unstable map[waltz.Header]int `json:"unstable,omitempty"`
}

// SetSamples replaces the samples of a kind.
func (f *Functions) SetSamples(h waltz.Header, all []string) {
	if len(all) == 0 {
		delete(f.Samples, h)
	} else {
		put(&f.Samples, h, all)
	}
}

// SetUnstable records that a function is not deterministic, and removes the samples of its kind.
func (f *Functions) SetUnstable(h waltz.Header, fence int) {
	put(&f.Unstable, h, fence)
	delete(f.Samples, h)
}

// IsUnstable reports whether a function was not deterministic, and no higher Fence has replaced it.
func (f *Functions) IsUnstable(h waltz.Header, fence int) bool {
	until, has := f.Unstable[h]
	return has && fence <= until
}

// HasDeclared reports whether any program on these tables has had a field.
func (k *Kind) HasDeclared(path string) bool {
	part := k.field(path)
	return part != nil && part.Type != ""
}
