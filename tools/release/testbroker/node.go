package main

import (
	"encoding/json"
	"maps"

	"github.com/pulsemq/pulsemq/core"
)

// writeNodePackages writes one package per platform, and one that has them all as optional
// dependencies. npm installs only the dependency whose os and cpu match.
func writeNodePackages(out string, c contents) error {
	dependencies := map[string]string{}
	for target, binary := range c.binaries {
		p := platforms[target]
		name := packageName + "-" + p.nodeOS + "-" + p.nodeCPU
		dependencies[name] = core.Release
		// Without preferUnplugged, Yarn would leave the binary in a zip file.
		manifest := map[string]any{"os": []string{p.nodeOS}, "cpu": []string{p.nodeCPU}, "preferUnplugged": true}
		if err := writeNodePackage(out, name, manifest, append([]file{{"pulsemq", 0o755, binary}}, c.licenses...)); err != nil {
			return err
		}
	}
	return writeNodePackage(out, packageName, map[string]any{"optionalDependencies": dependencies}, c.licenses)
}

func writeNodePackage(out, name string, manifest map[string]any, files []file) error {
	maps.Copy(manifest, map[string]any{"name": name, "version": core.Release, "description": summary, "license": "Apache-2.0",
		"repository": map[string]string{"type": "git", "url": "git+" + repository + ".git"}})
	encoded, err := json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	archive, err := tarFiles("package", append([]file{{"package.json", 0o644, encoded}}, files...))
	if err != nil {
		return err
	}
	return save(out, name+"-"+core.Release+".tgz", archive)
}
