// Testbroker packages broker binaries for the SDKs' test helpers. deploy/release runs it in the repository's root:
//
//	go run ./tools/release/testbroker -format python -out DIR -licenses LICENSE linux_amd64=bin/pulsemq ...
//
// The format python writes wheels, node writes npm packages, and rust writes crates. The formats java and dotnet
// write the files that go into pulsemq-test and PulseMQ.Testing.
//
// The npm package pulsemq doesn't depend on the broker's, because npm keeps even an optional peer in production
// installs. The Maven artifact has every platform, because Gradle ignores profiles that select by operating
// system, and classifiers need a plugin in each build. The helpers prefer the packaged binary to one in PATH, so
// that a whole team tests the same version.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	packageName = "pulsemq-test-broker"
	summary     = "The PulseMQ broker binary that the SDK's test helper runs"
	repository  = "https://github.com/pulsemq/pulsemq"
)

// platform has the names that the package managers use for one of Go's targets.
type platform struct {
	nodeOS, nodeCPU  string
	rustOS, rustArch string
	dotnetRuntime    string
	wheelTags        []string
}

// The Linux binaries are static, so they run with both glibc and musl.
var platforms = map[string]platform{
	"linux_amd64":  {"linux", "x64", "linux", "x86_64", "linux-x64", []string{"manylinux_2_17_x86_64", "musllinux_1_1_x86_64"}},
	"linux_arm64":  {"linux", "arm64", "linux", "aarch64", "linux-arm64", []string{"manylinux_2_17_aarch64", "musllinux_1_1_aarch64"}},
	"darwin_amd64": {"darwin", "x64", "macos", "x86_64", "osx-x64", []string{"macosx_12_0_x86_64"}},
	"darwin_arm64": {"darwin", "arm64", "macos", "aarch64", "osx-arm64", []string{"macosx_12_0_arm64"}},
}

// file is an entry of a package.
type file struct {
	name string
	mode fs.FileMode
	data []byte
}

// contents is the input of every format.
type contents struct {
	binaries map[string][]byte // by target
	licenses []file
}

var formats = map[string]func(out string, c contents) error{
	"python": writeWheels,
	"node":   writeNodePackages,
	"java":   writeJavaResources,
	"rust":   writeCrates,
	"dotnet": writeDotnetAssets,
}

func main() {
	format := flag.String("format", "", "python, node, java, rust or dotnet")
	out := flag.String("out", ".", "the output directory")
	licenses := flag.String("licenses", "LICENSE", "comma-separated license files to include")
	flag.Parse()
	if err := run(*format, *out, strings.Split(*licenses, ","), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "testbroker:", err)
		os.Exit(1)
	}
}

func run(format, out string, licenses, binaries []string) error {
	write, ok := formats[format]
	if !ok {
		return fmt.Errorf("-format is %q: must be python, node, java, rust or dotnet", format)
	}
	if len(binaries) == 0 {
		return errors.New("name at least one binary, such as linux_amd64=bin/pulsemq")
	}
	c := contents{binaries: map[string][]byte{}}
	for _, binary := range binaries {
		target, path, _ := strings.Cut(binary, "=")
		if _, ok := platforms[target]; !ok {
			return fmt.Errorf("%q: must be TARGET=FILE, with one of the targets %v", binary, slices.Sorted(maps.Keys(platforms)))
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		c.binaries[target] = data
	}
	for _, path := range licenses {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		c.licenses = append(c.licenses, file{filepath.Base(path), 0o644, data})
	}
	return write(out, c)
}

func save(dir, name string, data []byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), data, 0o644)
}
