// Package install tests go install and go get, as used by someone without a checkout.
package install

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const module = "github.com/pulsemq/pulsemq"

// brought is what an application has besides itself once it uses the client: nothing of the
// broker's. textfile reads passwords and certificates that were saved with a byte order mark.
var brought = []string{"example.com/shop", module + "/clients/go", module + "/proto", module + "/core/textfile",
	"github.com/klauspost/compress", "github.com/pierrec/lz4/v4", "golang.org/x/text"}

// outside is a user's machine: a home of its own, on which the repository's name leads to what lies
// in this directory.
type outside struct {
	home        string
	environment []string
}

// revision is what a program without a tag calls itself.
var revision = regexp.MustCompile(` ` + regexp.QuoteMeta(core.Release) + `-dev\+[0-9a-f]{12}\s`)

// The programs install and know their version, and a program written against the client builds,
// sends and reads.
func TestInstalledFromOutside(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs the programs; make install-check runs it")
	}
	o := newOutside(t)
	for _, name := range []string{"pulsemq", "pulsectl", "pulsebench"} {
		o.run(t, o.home, "go", "install", module+"/cmd/"+name+"@main")
		said := o.run(t, o.home, filepath.Join(o.home, "bin", name), "--version")
		if !revision.MatchString(said) {
			t.Errorf("%s --version says %q, not the version that was installed", name, said)
		}
	}

	// It calls methods by name, so the linker would keep all of every type: megabytes of memory.
	if symbols := o.run(t, o.home, "go", "tool", "nm", "bin/pulsemq"); strings.Contains(symbols,
		"text/template.(*state).evalField") {
		t.Error("the broker executes a text/template; go build -ldflags=-dumpdep shows where")
	}

	program := filepath.Join(o.home, "shop")
	if err := os.CopyFS(program, os.DirFS("testdata/shop")); err != nil {
		t.Fatal(err)
	}
	o.run(t, program, "go", "mod", "init", "example.com/shop")
	o.run(t, program, "go", "get", module+"/clients/go@main")
	o.run(t, program, "go", "build", "-o", "shop", ".")
	for name := range strings.Lines(o.run(t, program, "go", "list", "-deps", "-f",
		"{{if not .Standard}}{{.ImportPath}}{{end}}", ".")) {
		if name = strings.TrimSpace(name); !slices.ContainsFunc(brought, func(root string) bool {
			return strings.HasPrefix(name+"/", root+"/")
		}) {
			t.Errorf("the client brings %s into an application", name)
		}
	}

	broker, err := process.Start(filepath.Join(o.home, "bin", "pulsemq"),
		filepath.Join(o.home, "broker.log"),
		"--data-dir", filepath.Join(o.home, "data"), "--listen", "127.0.0.1:0", "--admin",
		"127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Destroy()
	o.run(t, program, filepath.Join(o.home, "bin", "pulsectl"), "--brokers", broker.Address,
		"topic", "create", "sales")
	if said := o.run(t, program, "./shop", broker.Address); said != "sold: a hat\n" {
		t.Errorf("the program says %q", said)
	}
	if err := broker.Terminate(); err != nil {
		t.Error(err)
	}
}

// newOutside publishes this tree, as it lies here, as branch main of a repository of one commit:
// what a clone has of history and branches differs from machine to machine. All other modules come
// from this machine's module cache, where they are checked against go.sum when they come.
func newOutside(t *testing.T) *outside {
	t.Helper()
	o := &outside{home: t.TempDir()}
	if _, err := exec.Command("go", "list", "-deps", module+"/cmd/...").Output(); err != nil {
		// brings what the cache lacks
		t.Fatal(err)
	}
	settingsFile := filepath.Join(o.home, ".gitconfig")
	cache := goEnv(t, "GOMODCACHE")
	o.environment = append(os.Environ(),
		"HOME="+o.home, "GIT_CONFIG_GLOBAL="+settingsFile, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_CONFIG_COUNT=0",
		"GOENV=off", "GOWORK=off", "CGO_ENABLED=0",
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath -modcacherw '"+process.QuickBuild+"'",
		"GOTOOLCHAIN=local", "GOCACHE="+goEnv(t, "GOCACHE"),
		"GOPATH="+filepath.Join(o.home, "go"), "GOMODCACHE="+filepath.Join(o.home, "modules"),
		"GOBIN="+filepath.Join(o.home, "bin"),
		"GOPRIVATE="+module, "GOPROXY=file://"+filepath.Join(cache, "cache", "download"),
		"GOSUMDB=off")

	published := filepath.Join(o.home, "published.git")
	settings := "[user]\n\tname = Somebody\n\temail = somebody@example.com\n" +
		"[url \"file://" + published + "\"]\n\tinsteadOf = https://" + module + "\n" +
		// a mistake here asks no other host
		"[protocol]\n\tallow = never\n[protocol \"file\"]\n\tallow = always\n"
	if err := os.WriteFile(settingsFile, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	tree, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	o.environment = append(o.environment, "GIT_AUTHOR_DATE=2026-01-02T03:04:05Z",
		"GIT_COMMITTER_DATE=2026-01-02T03:04:05Z")
	o.run(t, tree, "git", "init", "--quiet", "--bare", "--initial-branch=main", published)
	o.run(t, tree, "git", "--git-dir="+published, "--work-tree="+tree, "add", "--all")
	o.run(t, tree, "git", "--git-dir="+published, "--work-tree="+tree, "commit", "--quiet",
		"--message=PulseMQ")
	return o
}

// run runs a program in a directory and returns what it writes to its output.
func (o *outside) run(t *testing.T, dir, program string, arguments ...string) string {
	t.Helper()
	command := exec.Command(program, arguments...)
	command.Dir, command.Env = dir, o.environment
	var out, said bytes.Buffer
	command.Stdout, command.Stderr = &out, &said
	if err := command.Run(); err != nil {
		t.Fatalf("%s %q: %v\n%s", program, arguments, err, said.Bytes())
	}
	return out.String()
}

// goEnv is a setting of this machine's Go.
func goEnv(t *testing.T, name string) string {
	t.Helper()
	value, err := exec.Command("go", "env", name).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(value))
}
