package shape

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Without returns some JSON without the fields that have some paths.
func Without(data []byte, paths ...string) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()

	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	for _, path := range paths {
		remove(value, path)
	}
	return json.Marshal(value)
}

func remove(value any, path string) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			remove(element, path)
		}
	case map[string]any:
		if _, has := value[path]; has {
			delete(value, path)
		} else if name, rest, _ := strings.Cut(path, "."); value[name] != nil {
			remove(value[name], rest)
		} else { // it is a map, whose keys are no part of a path
			remove(slices.Collect(maps.Values(value)), path)
		}
	}
}
