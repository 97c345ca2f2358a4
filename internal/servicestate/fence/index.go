package fence

import (
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

const indexPrefix = "index "

// IndexFeature returns the feature of the programs that take the locks of an index. name is that of
// its locks, such as users.email. Indexes with different shapes have different locks.
func IndexFeature(name, shape string) string {
	return fmt.Sprintf("%s%s %08x", indexPrefix, name, xxh3.HashString(shape)>>32)
}

// IndexName returns the name of the index that a feature stands for. It returns any other feature
// as it is.
func IndexName(feature string) string {
	rest, is := strings.CutPrefix(feature, indexPrefix)
	end := strings.LastIndexByte(rest, ' ')
	if !is || end < 0 {
		return feature
	}
	return rest[:end]
}

// Has reports whether every instance that the terms admit has a feature.
func (t *Terms) Has(feature string) bool { return slices.Contains(t.Features, feature) }

// Without returns terms without the indexes that have some names. If the fence has had those terms,
// they have the version that they had then.
func (h *History) Without(t Terms, indexes []string) Terms {
	t.Features = slices.DeleteFunc(slices.Clone(t.Features), func(feature string) bool {
		return slices.Contains(indexes, IndexName(feature))
	})
	for _, e := range slices.Backward(slices.Concat([]Entry{{}}, h.Entries)) {
		if e.Same(&t) {
			return e.Terms
		}
	}
	return t
}
