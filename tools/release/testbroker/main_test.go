package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// build packages every target of the release. Each binary contains the name of its target.
func build(t *testing.T, format string) (out string) {
	t.Chdir("../../..")
	config := must(os.ReadFile("deploy/packages/goreleaser.yaml"))
	targets := regexp.MustCompile(`cmd/pulsemq\s+targets: \[(.*)\]`).FindSubmatch(config)[1]
	in, out := t.TempDir(), t.TempDir()
	var binaries []string
	for target := range strings.SplitSeq(string(targets), ", ") {
		must(0, save(in, target, []byte(target)))
		binaries = append(binaries, target+"="+filepath.Join(in, target))
	}
	if err := run(format, out, []string{"LICENSE"}, binaries); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestAWheelHasItsPlatformsExecutable(t *testing.T) {
	wheel := must(zip.OpenReader(build(t, "python") + "/pulsemq_test_broker-" + core.Release + "-py3-none-macosx_12_0_arm64.whl"))
	defer wheel.Close()
	const binary = "pulsemq_test_broker/pulsemq"
	if data, mode := must(fs.ReadFile(wheel, binary)), must(fs.Stat(wheel, binary)).Mode(); string(data) != "darwin_arm64" || mode != 0o755 {
		t.Errorf("got the binary %q with mode %v, want an executable for darwin_arm64", data, mode)
	}
	record := string(must(fs.ReadFile(wheel, "pulsemq_test_broker-"+core.Release+".dist-info/RECORD")))
	for _, f := range wheel.File {
		if !strings.Contains(record, f.Name+",") {
			t.Errorf("RECORD does not list %s", f.Name)
		}
	}
}

func TestTheNodePackageDependsOnEveryPlatform(t *testing.T) {
	type manifest struct {
		OS, CPU              []string
		OptionalDependencies map[string]string
	}
	out := build(t, "node")
	open := func(name, version string) (m manifest, rest *tar.Reader) {
		rest = tar.NewReader(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(out + "/" + name + "-" + version + ".tgz"))))))
		must(rest.Next())
		must(0, json.NewDecoder(rest).Decode(&m))
		return m, rest
	}
	all, _ := open(packageName, core.Release)
	if len(all.OptionalDependencies) != len(platforms) {
		t.Errorf("got the dependencies %v, want one per platform", all.OptionalDependencies)
	}
	for name, version := range all.OptionalDependencies {
		m, rest := open(name, version)
		want := m.OS[0] + "_" + strings.Replace(m.CPU[0], "x64", "amd64", 1)
		if mode, data := must(rest.Next()).Mode, must(io.ReadAll(rest)); string(data) != want || mode != 0o755 {
			t.Errorf("%s has the binary %q with mode %o, want an executable for %s", name, data, mode, want)
		}
	}
}

func TestJavaResourcesHaveEveryPlatform(t *testing.T) {
	out := build(t, "java")
	for target := range platforms {
		if data := must(os.ReadFile(out + "/META-INF/pulsemq/" + target + "/pulsemq")); string(data) != target {
			t.Errorf("got the binary %q, want %s", data, target)
		}
	}
}

func TestCratesHaveEveryPlatformInParts(t *testing.T) {
	out := build(t, "rust")
	read := func(crate, name string) string {
		crate += "-" + core.Release
		r := tar.NewReader(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(out + "/" + crate + ".crate"))))))
		for {
			if must(r.Next()).Name == crate+"/"+name {
				return string(must(io.ReadAll(r)))
			}
		}
	}
	joined := map[string]string{}
	dependency := regexp.MustCompile(`target_os = "(\w+)", target_arch = "(\w+)".*dependencies\.(.+)\]`)
	for _, m := range dependency.FindAllStringSubmatch(read(packageName, "Cargo.toml"), -1) {
		joined[m[1]+" "+m[2]] += read(m[3], "part")
	}
	want := map[string]string{"linux x86_64": "linux_amd64", "linux aarch64": "linux_arm64",
		"macos x86_64": "darwin_amd64", "macos aarch64": "darwin_arm64"}
	if !maps.Equal(joined, want) {
		t.Errorf("got the binaries %v, want %v", joined, want)
	}
}

func TestACrateOverTheSizeLimitFailsTheRelease(t *testing.T) {
	part := make([]byte, crateBytesMax)
	rand.Read(part)
	if err := writeCrate(t.TempDir(), "large", "", []file{{"part", 0o644, part}}); err == nil {
		t.Error("the crate was written, want an error")
	}
}

func TestDotnetAssetsHaveEveryPlatform(t *testing.T) {
	out := build(t, "dotnet")
	for target := range platforms {
		runtime := strings.NewReplacer("darwin", "osx", "amd64", "x64", "_", "-").Replace(target)
		if data := must(os.ReadFile(out + "/runtimes/" + runtime + "/native/" + packageName)); string(data) != target {
			t.Errorf("got the binary %q, want %s", data, target)
		}
	}
}
