package publish

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

var release = flag.String("release", "", "the absolute path of the directory that make release has filled")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a tagged repository with the release's artifacts, and a mock registry.
type fixture struct {
	*testing.T
	*http.ServeMux
	dir, url string

	mu       sync.Mutex // held while a handler runs
	stored   []string   // the published packages
	rejected bool       // an upload has failed on purpose
}

func newFixture(t *testing.T) *fixture {
	if *release == "" {
		t.Skip("it needs a release: make release release-check")
	}
	for _, device := range must(net.Interfaces()) {
		if device.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			t.Fatalf("%s could reach a real registry; run the test under unshare --net", device.Name)
		}
	}
	f := &fixture{T: t, ServeMux: http.NewServeMux(), dir: t.TempDir()}
	f.sh(`ip link set lo up
		tar -c -C "$1" deploy core/version.go | tar -x
		mkdir bin && ln -s "$2" bin/release
		git init --quiet && echo '*' >.gitignore
		git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty --message release
		git tag "v$3"`, must(filepath.Abs("../../..")), *release, core.Release)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fixture) try(script string, arguments ...string) (string, error) {
	command := exec.Command("sh", append([]string{"-ec", script, "sh"}, arguments...)...)
	command.Dir = f.dir
	out, err := command.CombinedOutput()
	return string(out), err
}

func (f *fixture) sh(script string, arguments ...string) string {
	f.Helper()
	out, err := f.try(script, arguments...)
	if err != nil {
		f.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// store publishes a package and returns the HTTP status. The first upload of the last package fails.
func (f *fixture) store(name string, last bool) int {
	switch {
	case slices.Contains(f.stored, name):
		return http.StatusConflict
	case last && !f.rejected:
		f.rejected = true
		return http.StatusBadRequest
	}
	f.stored = append(f.stored, name)
	return http.StatusOK
}

// publish checks that a rejected upload fails, that a retry completes it, and that another one is harmless.
func (f *fixture) publish(part string, packages int) {
	for attempt, want := range []int{packages - 1, packages, packages} {
		out, err := f.try("deploy/publish " + part)
		f.mu.Lock()
		stored, rejected := f.stored, f.rejected
		f.mu.Unlock()
		if !rejected || (err != nil) != (attempt == 0) || len(stored) != want {
			f.Fatalf("attempt %d returned %v and left %d packages, want %d:\n%s", attempt+1, err, len(stored), want, out)
		}
	}
}

// publishNode also checks that the test broker's platform packages precede the package that depends on them.
func (f *fixture) publishNode() {
	packages := len(must(filepath.Glob(*release + "/node/*.tgz")))
	f.publish("node", packages)
	if packages < 3 || f.stored[packages-2] != "pulsemq-test-broker" {
		f.Errorf("published %v, want the platforms, then pulsemq-test-broker, then pulsemq", f.stored)
	}
}

// Like npm, the mock lets a token stage a version, but not publish it.
func TestNodeIsStagedWithAToken(t *testing.T) {
	f := newFixture(t)
	t.Setenv("npm_config_registry", f.url)
	t.Setenv("NPM_TOKEN", "secret")
	f.HandleFunc("GET /-/stage", func(w http.ResponseWriter, r *http.Request) {
		if name := r.FormValue("package"); !slices.Contains(f.stored, name) {
			http.NotFound(w, r)
		} else {
			fmt.Fprintf(w, `{"total": 1, "items": [{"packageName": %q, "version": %q}]}`, name, core.Release)
		}
	})
	f.HandleFunc("POST /-/stage/package/{name}", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.WriteHeader(f.store(r.PathValue("name"), r.PathValue("name") == "pulsemq"))
		fmt.Fprint(w, `{"stageId": "1"}`)
	})
	f.publishNode()
}

func TestNodeIsPublishedByATrustedPublisher(t *testing.T) {
	f := newFixture(t)
	t.Setenv("npm_config_registry", f.url)
	t.Setenv("NPM_TOKEN", "")
	t.Setenv("GITHUB_ACTIONS", "true")
	t.Setenv("NPM_ID_TOKEN", "identity")
	f.HandleFunc("POST /-/npm/v1/oidc/token/exchange/package/{name}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"token": "trusted"}`)
	})
	f.HandleFunc("PUT /{name}", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer trusted" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if status := f.store(r.PathValue("name"), r.PathValue("name") == "pulsemq"); status == http.StatusConflict {
			http.Error(w, `{"error": "You cannot publish over the previously published versions"}`, http.StatusForbidden)
		} else {
			w.WriteHeader(status)
		}
	})
	f.publishNode()
}

// Empty crates stand in for the SDK, whose dependencies the mock doesn't have. The test broker's crates
// are the release's own. Cargo looks up their dependencies in the mock, so a wrong order fails.
func TestRust(t *testing.T) {
	f := newFixture(t)
	t.Setenv("CARGO_REGISTRY_DEFAULT", "mock")
	t.Setenv("CARGO_REGISTRIES_MOCK_INDEX", "sparse+"+f.url+"/")
	t.Setenv("CARGO_REGISTRIES_MOCK_TOKEN", "secret")
	f.sh(`mkdir -p clients/rust && cd clients/rust && echo '[workspace]' >Cargo.toml
		for crate in pulsemq-protocol pulsemq; do cargo new --lib --vcs none $crate; done
		sed -i "s/0.1.0/$1/" */Cargo.toml
		cargo generate-lockfile`, core.Release)
	f.sh(`mkdir .cargo && echo "$1" >.cargo/config.toml`, `source.crates-io.replace-with = "mock"`)
	// The mock accepts five new crates, and then one every 10 minutes. A fake sleep adds a line for each minute.
	f.sh(`touch minutes && printf '%s\n' '#!/bin/sh' 'seq $(($1 / 60)) >>minutes' >bin/sleep && chmod +x bin/sleep`)
	t.Setenv("PATH", f.dir+"/bin:"+os.Getenv("PATH"))
	f.HandleFunc("GET /config.json", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"dl": %[1]q, "api": %[1]q}`, f.url)
	})
	f.HandleFunc("GET /pu/ls/{crate}", func(w http.ResponseWriter, r *http.Request) {
		if crate := r.PathValue("crate"); slices.Contains(f.stored, crate) {
			fmt.Fprintf(w, `{"name": %q, "vers": %q, "deps": [], "features": {}, "cksum": "%064d"}`, crate, core.Release, 0)
		} else {
			http.NotFound(w, r)
		}
	})
	f.HandleFunc("PUT /api/v1/crates/new", func(w http.ResponseWriter, r *http.Request) {
		var crate struct{ Name string }
		body := must(io.ReadAll(r.Body))[4:] // the metadata follows its length
		must(0, json.NewDecoder(bytes.NewReader(body)).Decode(&crate))
		if minutes := bytes.Count(must(os.ReadFile(f.dir+"/minutes")), []byte("\n")); len(f.stored) >= 5+minutes/10 {
			http.Error(w, `{"errors": [{"detail": "too many new crates"}]}`, http.StatusTooManyRequests)
			return
		}
		w.WriteHeader(f.store(crate.Name, crate.Name == "pulsemq"))
		fmt.Fprint(w, "{}")
	})
	f.publish("rust", len(must(filepath.Glob(*release+"/rust/*.crate"))))
}

func TestDotnet(t *testing.T) {
	f := newFixture(t)
	t.Setenv("PATH", os.Getenv("PATH")+":"+must(filepath.Abs("../../../clients/dotnet/.sdk/lib/dotnet")))
	t.Setenv("DOTNET_CLI_TELEMETRY_OPTOUT", "1")
	t.Setenv("DOTNET_LTTNG", "0")
	t.Setenv("NUGET_SOURCE", "mock")
	t.Setenv("NUGET_TOKEN", "secret")
	f.sh(`echo "$1" >NuGet.config`, `<configuration><packageSources><clear/>
		<add key="mock" value="`+f.url+`" allowInsecureConnections="true"/></packageSources></configuration>`)
	packages := len(must(filepath.Glob(*release + "/dotnet/*.nupkg")))
	f.HandleFunc("PUT /", func(w http.ResponseWriter, r *http.Request) {
		contents := must(io.ReadAll(must(must(r.MultipartReader()).NextPart())))
		w.WriteHeader(f.store(string(contents), len(f.stored) == packages-1))
	})
	f.publish("dotnet", packages)
}

func TestAnUntaggedCommitIsNotPublished(t *testing.T) {
	out, err := newFixture(t).try(`git tag --delete "v$1" && deploy/publish java`, core.Release)
	if err == nil || !strings.Contains(out, "only the commit with the tag") {
		t.Errorf("got %v, want a refusal:\n%s", err, out)
	}
}
