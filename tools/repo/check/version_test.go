package check

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

var writeVersion = flag.Bool("write-version", false, "copy core.Release into the files that repeat it")

const mavenVersion = `(<artifactId>pulsemq[a-z0-9-]*</artifactId>\s*<version>)`

// versionCopies maps files to the text that precedes a copy of the version. Package managers need
// the version spelled out, so it cannot be read from core.Release.
func versionCopies(t *testing.T) map[string]string {
	copies := map[string]string{
		"deploy/helm/Chart.yaml":                    `(?m)^(version: |appVersion: )`,
		"clients/python/pyproject.toml":             `(?m)(^version = "|pulsemq-test-broker==)`,
		"clients/python/src/pulsemq/_connection.py": `(?m)^(VERSION = ")`,
		"clients/node/package.json":                 `(?m)^(  "version": ")`,
		"clients/node/package-lock.json":            `("name": "pulsemq",\s*"version": ")`,
		"clients/node/src/net/connection.ts":        `(clientVersion = ')`,
		"README.md":                                 `(this source will become )`,
		"clients/node/README.md":                    `(/pulsemq-)`,
		"clients/rust/Cargo.toml":                   `(?m)^(version = ")`,
		"clients/rust/Cargo.lock":                   `(name = "pulsemq[a-z-]*"\nversion = ")`,
		"clients/rust/pulsemq/Cargo.toml":           `(pulsemq-[a-z-]+ = \{ version = "=?)`,
		"clients/dotnet/Directory.Build.props":      `(<Version>)`,
		"clients/dotnet/README.md":                  `(PulseMQ --version )`,
		"clients/java/pom.xml":                      mavenVersion,
		"clients/java/README.md":                    mavenVersion,
		"clients/spring/README.md":                  mavenVersion,
	}
	for _, name := range files(t, "pom.xml") {
		if strings.HasPrefix(name, "clients/") {
			copies[name] = mavenVersion
		}
	}
	return copies
}

func TestEverythingHasTheSameVersion(t *testing.T) {
	for name, before := range versionCopies(t) {
		version, text := regexp.MustCompile(before+`\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?`), read(t, name)
		want := version.ReplaceAllString(text, "${1}"+core.Release)
		switch {
		case !version.MatchString(text):
			t.Errorf("%s has no version after %s", name, before)
		case text == want:
		case !*writeVersion:
			t.Errorf("%s does not have the version %s: run go test ./tools/repo/check -run SameVersion -write-version", name, core.Release)
		default:
			if err := os.WriteFile(filepath.Join(root, name), []byte(want), 0o644); err != nil {
				t.Error(err)
			}
		}
	}
}
