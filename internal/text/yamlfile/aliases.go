package yamlfile

import (
	"github.com/goccy/go-yaml/ast"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// aliases replaces each alias by the value of its anchor, and each merge key (<<) by the pairs that
// it names. So the rest of the package never sees them.
type aliases struct {
	list    *mistake.List
	anchors map[string]anchored
	bytes   int // of what was read so far, with aliases written out
	failed  bool
}

// anchored is the value of an anchor.
type anchored struct {
	node         ast.Node
	bytes, depth int
}

// withoutAliases returns a document without anchors, aliases and merge keys. If that fails, it adds
// the reason to l.
func withoutAliases(body ast.Node, l *mistake.List) (ast.Node, bool) {
	a := &aliases{list: l, anchors: map[string]anchored{}}
	body, _ = a.resolve(body)
	return body, !a.failed
}

func (a *aliases) fail(n ast.Node, format string, args ...any) {
	if !a.failed { // the others may follow from the first
		a.list.Add(place(n), CodeSyntax, format, args...)
	}
	a.failed = true
}

// resolve returns what stands for a node, and how many levels of mappings and lists that has.
func (a *aliases) resolve(n ast.Node) (_ ast.Node, depth int) {
	switch n := n.(type) {
	case nil:
		return nil, 0
	case *ast.AnchorNode:
		before := a.bytes
		value, depth := a.resolve(n.Value)
		a.anchors[n.Name.GetToken().Value] = anchored{value, a.bytes - before, depth}
		return value, depth
	case *ast.AliasNode:
		return a.alias(n)
	case *ast.SequenceNode:
		for i := range n.Values {
			var below int
			n.Values[i], below = a.resolve(n.Values[i])
			depth = max(depth, below)
		}
	case *ast.MappingNode:
		n.Values, depth = a.pairs(n.Values)
	default:
		text, _, _ := scalarOf(n)
		a.bytes += len(text) + 1
		return n, 0
	}
	if a.bytes++; depth == depthMax {
		a.fail(n, "with the aliases written out, mappings and lists are nested more than %d levels deep", depthMax)
	}
	return n, depth + 1
}

func (a *aliases) alias(n *ast.AliasNode) (ast.Node, int) {
	name := n.Value.GetToken().Value
	value, known := a.anchors[name]
	switch {
	case !known:
		a.fail(n, "this alias has no anchor before it. A text that begins with * needs quotes")
	case a.bytes+value.bytes > bytesMax:
		a.fail(n, "with the aliases written out, the file has more than %d MiB", bytesMax>>20)
	default:
		a.bytes += value.bytes
		return value.node, value.depth
	}
	return n, 0
}

// pairs resolves the pairs of a mapping. Its own keys override merged ones, and of those the first wins.
func (a *aliases) pairs(pairs []*ast.MappingValueNode) (all []*ast.MappingValueNode, depth int) {
	has := map[string]bool{}
	for _, p := range pairs {
		a.key(p)
		var below int
		p.Value, below = a.resolve(p.Value)
		depth = max(depth, below)
		if name, _ := keyOf(p); !p.Key.IsMergeKey() {
			has[name] = true
		}
	}
	for _, p := range pairs {
		if !p.Key.IsMergeKey() {
			all = append(all, p)
			continue
		}
		for _, merged := range a.merged(p) {
			if name, _ := keyOf(merged); !has[name] {
				all, has[name] = append(all, merged), true
			}
		}
	}
	return all, depth
}

// key resolves the key of a pair.
func (a *aliases) key(p *ast.MappingValueNode) {
	var key ast.Node = p.Key
	if explicit, is := key.(*ast.MappingKeyNode); is { // ? key
		key = explicit.Value
	}
	key, _ = a.resolve(key)
	if scalar, is := key.(ast.ScalarNode); is {
		p.Key = scalar
	} else {
		a.fail(p.Key, "a key must be a single value")
	}
}

// merged returns the pairs that a merge key names.
func (a *aliases) merged(p *ast.MappingValueNode) (all []*ast.MappingValueNode) {
	from := []ast.Node{p.Value}
	if list, is := p.Value.(*ast.SequenceNode); is {
		from = list.Values
	}
	for _, n := range from {
		pairs, is := pairsOf(n)
		if !is {
			a.fail(p.Key, "the merge key << needs a mapping or a list of them, such as <<: *defaults")
		}
		all = append(all, pairs...)
	}
	return all
}
