package main

import "path/filepath"

// writeJavaResources fills the directory that Maven adds to pulsemq-test with -Dbroker.resources.
func writeJavaResources(out string, c contents) error {
	dir := filepath.Join(out, "META-INF", "pulsemq")
	for target, binary := range c.binaries {
		if err := save(filepath.Join(dir, target), "pulsemq", binary); err != nil {
			return err
		}
	}
	for _, license := range c.licenses {
		if err := save(dir, license.name, license.data); err != nil {
			return err
		}
	}
	return nil
}
