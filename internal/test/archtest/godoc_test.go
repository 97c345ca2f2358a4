package archtest

import (
	"go/doc/comment"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	packagePages = "https://pkg.go.dev/" + module + "/"
	filePages    = "https://" + module + "/blob/main/"
)

var (
	pageName = regexp.MustCompile(`[\w/-]+\.md\b`)
	mostUse  = regexp.MustCompile(`(?i)most (applications|programs)[^.]*`)
)

// A reader who lands on any package at pkg.go.dev must find the place where most programs start.
func TestPublicPackagesPointToTheEntryPoints(t *testing.T) {
	testrun.Long(t)
	for path, doc := range publicComments(t) {
		if matches(path, []string{"bench", "scripts/..."}) {
			continue // tools for contributors
		}
		first, ok := doc.Content[0].(*comment.Paragraph)
		require.True(t, ok, "package %s: begin the comment with a paragraph", path)
		if !slices.ContainsFunc(first.Text, linksToEntryPoint) {
			t.Errorf("package %s: link to txcontext, sinks or applier/service in the first paragraph", path)
		}
		for _, text := range texts(doc.Content) {
			plain, _ := text.(comment.Plain)
			for _, claim := range mostUse.FindAllString(oneLine(string(plain)), -1) {
				if !strings.Contains(claim, " start ") {
					t.Errorf("package %s: %q: say only where most programs start", path, claim)
				}
			}
		}
	}
}

// On pkg.go.dev, the path of a page is plain text. So it must be a link, to a file that exists.
func TestPackageCommentsLinkToPages(t *testing.T) {
	for path, doc := range publicComments(t) {
		for _, text := range texts(doc.Content) {
			switch text := text.(type) {
			case comment.Plain:
				if page := pageName.FindString(string(text)); page != "" {
					t.Errorf("package %s names %s: link to %s%s", path, page, filePages, page)
				}
			case *comment.Link:
				target, ok := strings.CutPrefix(text.URL, filePages)
				if !ok {
					continue
				}
				file, fragment, _ := strings.Cut(target, "#")
				page := readPage(t, file)
				if page == "" {
					t.Errorf("package %s links to %s, which is not there", path, file)
				} else if fragment != "" && !anchors(page)[fragment] {
					t.Errorf("package %s links to %s: no such heading", path, target)
				}
			}
		}
	}
}

// publicComments returns the comments of the packages that are neither internal nor examples, by
// their paths inside the module.
func publicComments(t *testing.T) map[string]*comment.Doc {
	t.Helper()
	docs := map[string]*comment.Doc{}
	for _, p := range project(t).own {
		path := p.shortPath()
		internal := slices.Contains(strings.Split(path, "/"), "internal")
		if internal || matches(path, []string{"examples/..."}) || len(p.GoFiles) == 0 {
			continue
		}
		text := packageComment(t, p)
		require.NotEmpty(t, text, "package %s has no comment", path)
		docs[path] = new(comment.Parser).Parse(text)
	}
	require.Contains(t, docs, "applier/service")
	return docs
}

// packageComment joins the package comments of all files, as go doc does.
func packageComment(t *testing.T, p pkg) string {
	t.Helper()
	var text strings.Builder
	for _, file := range p.files(false) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly|parser.ParseComments)
		require.NoError(t, err)
		text.WriteString(f.Doc.Text())
	}
	return text.String()
}

// texts returns the plain text and the links of paragraphs and lists.
func texts(blocks []comment.Block) []comment.Text {
	var all []comment.Text
	for _, block := range blocks {
		switch block := block.(type) {
		case *comment.Paragraph:
			all = append(all, block.Text...)
		case *comment.List:
			for _, item := range block.Items {
				all = append(all, texts(item.Content)...)
			}
		}
	}
	return all
}

func linksToEntryPoint(text comment.Text) bool {
	link, ok := text.(*comment.Link)
	entryPoints := []string{packagePages + "txcontext", packagePages + "sinks", packagePages + "applier/service"}
	return ok && slices.Contains(entryPoints, link.URL)
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
