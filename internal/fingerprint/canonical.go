package fingerprint

import (
	"bytes"
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// depthMax limits the nesting for canonical, because each object copies what it contains.
const depthMax = 16

// canonical rewrites valid JSON as json.Marshal would write its decoded tree, but builds no tree.
// Its methods return false for the rare input that needs a tree: deep nesting, and names that
// occur twice, need escapes or look like secrets.
type canonical struct{ in, out []byte }

// member is a member of an object. from and to are its offsets in the output.
type member struct {
	name     []byte
	from, to int
}

// peek returns the first byte of the next token. The input is valid, so separators say nothing.
func (c *canonical) peek() byte {
	for c.in[0] <= ' ' || c.in[0] == ',' || c.in[0] == ':' {
		c.in = c.in[1:]
	}
	return c.in[0]
}

// pass copies n bytes to the output.
func (c *canonical) pass(n int) {
	c.out = append(c.out, c.in[:n]...)
	c.in = c.in[n:]
}

func (c *canonical) value(depth int) bool {
	switch c.peek() {
	case '{':
		return depth < depthMax && c.object(depth+1)
	case '[':
		return depth < depthMax && c.array(depth+1)
	case '"':
		c.text()
	default:
		n := bytes.IndexAny(c.in, ",]} \t\r\n")
		if n < 0 {
			n = len(c.in)
		}
		c.pass(n)
	}
	return true
}

// text rewrites a string, and reports whether it is plain ASCII without escapes.
func (c *canonical) text() (plain bool) {
	plain = true
	end := 1
	for ; c.in[end] != '"'; end++ {
		b := c.in[end]
		plain = plain && b < utf8.RuneSelf && b != '\\' && b != '<' && b != '>' && b != '&'
		if b == '\\' {
			end++
		}
	}
	if plain {
		c.pass(end + 1)
		return true
	}

	var decoded string
	_ = json.Unmarshal(c.in[:end+1], &decoded) // the input is valid
	encoded, _ := json.Marshal(decoded)        // a string can't fail
	c.out = append(c.out, encoded...)
	c.in = c.in[end+1:]
	return false
}

func (c *canonical) array(depth int) bool {
	c.pass(1)
	for i := 0; c.peek() != ']'; i++ {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		if !c.value(depth) {
			return false
		}
	}
	c.pass(1)
	return true
}

func (c *canonical) object(depth int) bool {
	c.pass(1)
	start := len(c.out)
	members := make([]member, 0, 8)
	for c.peek() != '}' {
		from := len(c.out)
		plain := c.text()
		name := c.out[from+1 : len(c.out)-1]
		c.out = append(c.out, ':')
		if !plain || looksSecret(string(name)) || !c.value(depth) {
			return false
		}
		members = append(members, member{name, from, len(c.out)})
	}

	// Write the members again in their order, and then remove the first copy.
	end := len(c.out)
	slices.SortFunc(members, func(a, b member) int { return bytes.Compare(a.name, b.name) })
	for i, m := range members {
		if i > 0 {
			if bytes.Equal(m.name, members[i-1].name) {
				return false
			}
			c.out = append(c.out, ',')
		}
		c.out = append(c.out, c.out[m.from:m.to]...)
	}
	c.out = slices.Delete(c.out, start, end)
	c.pass(1)
	return true
}
