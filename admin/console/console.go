// Package console is the web console: files that are built from src/ by npm run build, and speak to
// the admin API. docs/operations/console.md says how to work on it.
package console

import (
	"embed"
	"io/fs"
	"net/http"
)

// Path is where it is served.
const Path = "/console/"

//go:embed dist
var dist embed.FS

// policy lets the page load and send nothing but from and to its own origin.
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
