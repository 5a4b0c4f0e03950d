// Package console serves the web console: static files that npm run build generates from src/ and
// that call the admin API. See CONTRIBUTING.md for how to develop it.
package console

import (
	"embed"
	"io/fs"
	"net/http"
)

// Path is the console's URL path.
const Path = "/console/"

//go:embed dist
var dist embed.FS

// policy is the Content-Security-Policy, which restricts the page to its own origin.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handler serves the files below Path.
func Handler() http.Handler {
	root, _ := fs.Sub(dist, "dist") // fails for a malformed name only
	files := http.StripPrefix(Path, http.FileServerFS(root))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "no-referrer")
		w.Header().Set("Cache-Control", "no-cache")
		files.ServeHTTP(w, r)
	})
}
