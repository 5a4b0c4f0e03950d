package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const dataDirKey = "storage.data-dir"

// checkDataDir rejects a configuration under which the broker could start without its data.
func (l *Loaded) checkDataDir(defaults, file []core.Setting) core.ConfigErrors {
	chosen, isSet := lastDataDir(l.Settings)
	if !isSet && l.Config.Exposed() {
		return core.ConfigErrors{{Key: dataDirKey,
			Problem: "must be set if the broker listens on an address other than loopback, because the default, ./data, depends on the working directory: add --data-dir DIR"}}
	}
	// Until 0.10, the image's directory overrode the file's, so the data can be in either.
	old, hasDefault := lastDataDir(defaults)
	if hasDefault && slices.Contains(file, chosen) && hasOtherData(old.Value, l.Config.Storage.DataDir) {
		return core.ConfigErrors{{Key: dataDirKey, Value: chosen.Value, Source: chosen.Source,
			Problem: fmt.Sprintf("a broker has already stored data in the default directory, %s: move its contents to this directory, or remove this setting",
				printable(old.Value))}}
	}
	return nil
}

// lastDataDir returns the setting of the data directory that has the highest precedence.
func lastDataDir(settings []core.Setting) (last core.Setting, found bool) {
	for _, s := range settings {
		if s.Key == dataDirKey {
			last, found = s, true
		}
	}
	return last, found
}

// hasOtherData reports whether old is a broker's data directory, and not just another path to chosen.
func hasOtherData(old, chosen string) bool {
	oldMeta, err := os.Stat(filepath.Join(old, format.MetaDir))
	if err != nil {
		return false
	}
	chosenMeta, err := os.Stat(filepath.Join(chosen, format.MetaDir))
	return err != nil || !os.SameFile(oldMeta, chosenMeta)
}
