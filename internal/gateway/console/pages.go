package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
)

//go:embed assets
var assets embed.FS

// contentPolicy lets a page use only the gateway's own files. Trusted Types without a policy make the browser
// refuse every way from a text to markup, such as innerHTML.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// contentTypes are fixed, because some systems register wrong ones.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

func setHeaders(w http.ResponseWriter, contentType string) {
	problem.SetHeaders(w, contentType)
	w.Header().Set("Content-Security-Policy", contentPolicy)
}

func servePages(mux *http.ServeMux) {
	page := index()
	for _, route := range []string{"/{$}", "/log", "/views"} {
		mux.HandleFunc("GET "+route, func(w http.ResponseWriter, r *http.Request) { serveFile(w, r, "index.html", page) })
	}
	mux.HandleFunc("GET /assets/{name}", func(w http.ResponseWriter, r *http.Request) {
		content, err := fs.ReadFile(assets, "assets/"+r.PathValue("name"))
		if err != nil {
			noPath().Write(w)
			return
		}
		serveFile(w, r, r.PathValue("name"), content)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			problem.New(http.StatusMethodNotAllowed, "method-not-allowed", "the console only reads: /v1/openapi.json says how to append").Write(w)
			return
		}
		noPath().Write(w)
	})
}

func noPath() *problem.Problem {
	return problem.NotFound("there is no such path: the console is at /, and /v1/openapi.json lists the paths of the HTTP interface")
}

// index returns the page. It names all modules, so that the browser need not find one after the other.
func index() []byte {
	page, _ := assets.ReadFile("assets/index.html") // it is embedded
	modules, _ := fs.Glob(assets, "assets/*.js")
	var links []byte
	for _, name := range modules {
		links = fmt.Appendf(links, "<link rel=\"modulepreload\" href=\"%s\">\n", name)
	}
	return bytes.Replace(page, []byte("<!-- modules -->\n"), links, 1)
}

func serveFile(w http.ResponseWriter, r *http.Request, name string, content []byte) {
	setHeaders(w, contentTypes[path.Ext(name)])
	w.Header().Set("Cache-Control", "no-cache") // the browser asks again, so it notices an upgrade
	sum := sha256.Sum256(content)
	w.Header().Set("Etag", fmt.Sprintf(`"%x"`, sum[:12]))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
