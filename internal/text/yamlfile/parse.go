package yamlfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"

	"github.com/waltz-log/waltz/internal/text/textfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// parse returns the document of a file. It adds what is wrong to l.
func parse(text []byte, l *mistake.List) (ast.Node, bool) {
	start := mistake.Place{Line: 1, Column: 1}
	if len(text) > bytesMax {
		l.Add(start, CodeSyntax, "the file has more than %d MiB: is it the right one?", bytesMax>>20)
		return nil, false
	}
	text = textfile.Plain(text)
	if line, err := textfile.Check(text); err != nil {
		l.Add(mistake.Place{Line: line}, CodeSyntax, "%v", err)
		return nil, false
	}
	tokens := lexer.Tokenize(string(text))
	if !withinLimits(tokens, l) || oddSpaces(tokens, l) {
		return nil, false
	}
	file, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil && blockEndsEarly(string(text), l) {
		return nil, false
	}
	if err != nil {
		at, message := syntax(err, text, l.Secret)
		l.Add(at, CodeSyntax, "%s", message)
		return nil, false
	}
	docs := slices.DeleteFunc(file.Docs, func(d *ast.DocumentNode) bool {
		return d.Body == nil || d.Body.Type() == ast.DirectiveType // such as %YAML 1.2
	})
	if len(docs) == 0 {
		l.Add(start, CodeSyntax, "the file is empty")
		return nil, false
	}
	if len(docs) > 1 {
		l.Add(placeOf(docs[1].Start), CodeSyntax, "the file has more than one document: put this one into a file of its own")
	}
	if unquoted(docs[0].Body, l) {
		return nil, false
	}
	return withoutAliases(docs[0].Body, l)
}

// Empty reports whether a file has nothing but comments, all of which are text.
func Empty(text []byte) bool {
	for line := range strings.Lines(string(textfile.Plain(text))) {
		if line = strings.TrimSpace(line); line != "" && line != "---" && line[0] != '#' || textfile.CheckLine([]byte(line)) != nil {
			return false
		}
	}
	return len(text) <= bytesMax
}

// hints say what to do about messages of the YAML parser.
var hints = map[string]string{
	"',' or '}' must be specified":                     `a comma or a } is missing. An expression that begins with a quote needs single quotes around it, such as '"CR" == d.side'`,
	"found character '\t' that cannot start any token": "a tab: YAML needs spaces here",
	"unexpected key name":                              `want "key: value", with a space after the colon`,
	"non-map value is specified":                       `want "key: value", with a space after the colon`,
}

// syntax returns where a file is not YAML, and what to do about it.
func syntax(err error, text []byte, secret bool) (mistake.Place, string) {
	var syntax yaml.Error
	if !errors.As(err, &syntax) || syntax.GetToken() == nil {
		return mistake.Place{Line: 1, Column: 1}, err.Error()
	}
	t := syntax.GetToken()
	at, message := placeOf(t), syntax.GetMessage()
	if hint := hints[message]; hint != "" {
		return at, hint
	}
	if !strings.Contains(message, "value is not allowed in this context") {
		return at, message
	}
	if t.Next != nil && t.Next.Position.Line > at.Line { // the parser took the next line for a part of the value
		at = mistake.Place{Line: t.Next.Position.Line}
	}
	lines := strings.Split(string(text), "\n")
	if at.Line > len(lines) {
		return at, message
	}
	line := lines[at.Line-1]
	value := strings.TrimLeft(line, "- ")
	if indent := len(line) - len(value); at.Column <= indent+1 {
		return mistake.Place{Line: at.Line, Column: indent + 1, Width: len(line)}, "the indentation differs from the lines around it"
	}
	if _, after, is := strings.Cut(value, ": "); is {
		value = after
	}
	if strings.ContainsAny(value, "{}") { // not an expression
		return at, message
	}
	const advice = "put the whole value into single quotes"
	if secret {
		return at, advice
	}
	return at, fmt.Sprintf("%s: '%s'", advice, strings.ReplaceAll(value, "'", "''"))
}

// blockStart matches a key with a block of text, and captures the indentations of the key and of the first line.
var blockStart = regexp.MustCompile(`(?m)^([- ]*)\w+: +[|>][-+]? *(?:#.*)?\n+( +)`)

// blockEndsEarly reports a block whose first line is indented more than a later one, as pg_get_viewdef prints a UNION.
func blockEndsEarly(text string, l *mistake.List) bool {
	for _, m := range blockStart.FindAllStringSubmatchIndex(text, -1) {
		key, first := m[3]-m[2], m[5]-m[4]
		for line := range strings.Lines(text[m[4]:]) {
			content := strings.TrimSpace(line)
			indent := len(line) - len(strings.TrimLeft(line, " "))
			if content == "" || content[0] == '#' || indent >= first && indent > key {
				continue
			}
			if indent <= key || strings.HasSuffix(strings.Fields(content)[0], ":") { // the next key
				break
			}
			at := mistake.Place{Line: 1 + strings.Count(text[:m[4]], "\n"), Column: first + 1}
			l.Add(at, CodeSyntax, "the first line of a block is indented more than a later one: begin it with %d spaces instead of %d", indent, first)
			return true
		}
	}
	return false
}

// unquoted reports expressions that YAML takes for something else, because they have no quotes.
func unquoted(file ast.Node, l *mistake.List) (found bool) {
	for _, n := range ast.Filter(ast.TagType, file) {
		l.Add(place(n), CodeSyntax, "a value that begins with ! needs single quotes, such as '!d.open'")
		found = true
	}
	for _, n := range ast.Filter(ast.MappingValueType, file) {
		p := n.(*ast.MappingValueNode)
		if name, at := keyOf(p); strings.HasSuffix(name, ")") && p.Value.Type() == ast.NullType {
			l.Add(at, CodeSyntax, "a value with a comma needs single quotes inside { }, such as { a: 'coalesce(d.n, 0)' }")
			found = true
		}
	}
	return found
}
