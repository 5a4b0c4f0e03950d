package publish

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestJava(t *testing.T) {
	f := newFixture(t)
	t.Setenv("GNUPGHOME", t.TempDir())
	defer f.sh("gpgconf --kill gpg-agent")
	const gpg = "gpg --batch --quiet --no-permission-warning --pinentry-mode loopback --passphrase phrase "
	f.sh(gpg + "--quick-generate-key test@example.com ed25519")
	t.Setenv("MAVEN_SIGNING_KEY", f.sh(gpg+"--armor --export-secret-keys"))
	t.Setenv("MAVEN_SIGNING_PASSPHRASE", "phrase")
	t.Setenv("MAVEN_PORTAL", f.url)
	t.Setenv("MAVEN_USER", "user")
	t.Setenv("MAVEN_TOKEN", "secret")

	f.HandleFunc("GET /api/v1/publisher/published", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"published": %t}`, len(f.stored) > 0)
	})
	// Central accepts every upload, and reports a rejection in the deployment's status.
	var bundle []byte
	f.HandleFunc("POST /api/v1/publisher/upload", func(w http.ResponseWriter, r *http.Request) {
		file, _, err := r.FormFile("bundle")
		if err != nil || r.FormValue("publishingType") != "AUTOMATIC" ||
			r.Header.Get("Authorization") != "Bearer "+base64.StdEncoding.EncodeToString([]byte("user:secret")) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		bundle = must(io.ReadAll(file))
		fmt.Fprint(w, "deployment")
	})
	polls := 0
	f.HandleFunc("POST /api/v1/publisher/status", func(w http.ResponseWriter, r *http.Request) {
		state := "FAILED"
		if polls++; polls == 1 {
			state = "VALIDATING"
		} else if r.FormValue("id") == "deployment" && f.store("bundle", true) == http.StatusOK {
			state = "PUBLISHED"
		}
		fmt.Fprintf(w, `{"deploymentState": %q}`, state)
	})
	f.publish("java", 1)
	f.checkBundle(must(zip.NewReader(bytes.NewReader(bundle), int64(len(bundle)))))
}

// checkBundle applies Maven Central's documented requirements.
func (f *fixture) checkBundle(bundle *zip.Reader) {
	must(0, os.CopyFS(filepath.Join(f.dir, "bundle"), bundle))
	files := 0
	for _, name := range must(fs.Glob(bundle, "io/github/pulsemq/*/*/*.pom")) {
		var pom struct {
			Name        string `xml:"name"`
			Description string `xml:"description"`
			Packaging   string `xml:"packaging"`
			Parent      string `xml:"parent>artifactId"`
			URL         string `xml:"url"`
			License     string `xml:"licenses>license>name"`
			Developer   string `xml:"developers>developer>name"`
			SCM         string `xml:"scm>url"`
		}
		must(0, xml.Unmarshal(must(fs.ReadFile(bundle, name)), &pom))
		if pom.Name == "" || pom.Description == "" ||
			pom.Parent == "" && (pom.URL == "" || pom.License == "" || pom.Developer == "" || pom.SCM == "") {
			f.Errorf("%s lacks required metadata: %+v", name, pom)
		}
		suffixes := []string{".pom"}
		if pom.Packaging != "pom" {
			suffixes = append(suffixes, ".jar", "-sources.jar", "-javadoc.jar")
		}
		for _, suffix := range suffixes {
			f.sh(`gpg --verify "$1.asc" "$1" && ls "$1.md5" "$1.sha1"`, "bundle/"+strings.TrimSuffix(name, ".pom")+suffix)
			files += 4
		}
	}
	if len(bundle.File) != files {
		f.Errorf("the bundle has %d files, want only the %d that belong to its POMs", len(bundle.File), files)
	}
}
