package main

import "path/filepath"

// writeDotnetAssets fills the directory that dotnet pack adds to PulseMQ.Testing with -p:BrokerAssets.
func writeDotnetAssets(out string, c contents) error {
	for target, binary := range c.binaries {
		dir := filepath.Join(out, "runtimes", platforms[target].dotnetRuntime, "native")
		if err := save(dir, packageName, binary); err != nil {
			return err
		}
	}
	for _, license := range c.licenses {
		if err := save(filepath.Join(out, "licenses"), license.name, license.data); err != nil {
			return err
		}
	}
	return nil
}
