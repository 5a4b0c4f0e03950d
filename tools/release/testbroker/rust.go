package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// crateBytesMax is the registry's limit. A compressed broker exceeds it, so it is split into crateParts.
	crateBytesMax = 10 << 20
	crateParts    = 2

	// partBuildScript reports the part's location to the build script of pulsemq-test-broker.
	partBuildScript = `fn main() {
    println!("cargo::rerun-if-changed=part");
    let directory = std::env::var("CARGO_MANIFEST_DIR").expect("Cargo sets CARGO_MANIFEST_DIR");
    println!("cargo::metadata=part={directory}/part");
}
`
)

// writeCrates writes the crates with the parts of each binary, and the crate that joins them. Cargo
// downloads only the parts for the platform that it builds for.
func writeCrates(out string, c contents) error {
	var dependencies string
	for _, target := range slices.Sorted(maps.Keys(c.binaries)) {
		p, binary := platforms[target], c.binaries[target]
		for i := range crateParts {
			name := fmt.Sprintf("%s-%s-%s-%d", packageName, p.rustOS, p.nodeCPU, i+1)
			files := append([]file{
				{"part", 0o644, binary[len(binary)*i/crateParts : len(binary)*(i+1)/crateParts]},
				{"build.rs", 0o644, []byte(partBuildScript)},
				{"src/lib.rs", 0o644, []byte("//! A part of the binary for `" + packageName + "`.\n")},
			}, c.licenses...)
			if err := writeCrate(out, name, fmt.Sprintf("links = %q\n", name), files); err != nil {
				return err
			}
			dependencies += fmt.Sprintf("\n[target.'cfg(all(target_os = %q, target_arch = %q))'.dependencies.%s]\nversion = \"=%s\"\n",
				p.rustOS, p.rustArch, name, core.Release)
		}
	}
	files := slices.Clone(c.licenses)
	for _, name := range []string{"build.rs", "src/lib.rs"} {
		data, err := os.ReadFile(filepath.Join("clients", "rust", packageName, name))
		if err != nil {
			return err
		}
		files = append(files, file{name, 0o644, data})
	}
	return writeCrate(out, packageName, dependencies, files)
}

func writeCrate(out, name, manifestEnd string, files []file) error {
	manifest := fmt.Appendf(nil,
		"[package]\nname = %q\nversion = %q\nedition = \"2024\"\ndescription = %q\nlicense = \"Apache-2.0\"\nrepository = %q\n%s",
		name, core.Release, summary, repository, manifestEnd)
	name += "-" + core.Release
	crate, err := tarFiles(name, append(files, file{"Cargo.toml", 0o644, manifest}))
	if err != nil {
		return err
	}
	if len(crate) > crateBytesMax {
		return fmt.Errorf("%s has %d bytes, but the limit is %d: strip the binary, or raise crateParts",
			name, len(crate), crateBytesMax)
	}
	return save(out, name+".crate", crate)
}
