package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestADataDirectoryIsRequiredOffLoopback(t *testing.T) {
	for settings, required := range map[string]bool{
		"":                              false,
		"cluster.listen=127.0.0.1:9091": false,
		"listeners.a.port=1":            false,
		"network.host=0.0.0.0":          true,
		"kafka.host=10.0.0.1":           true,
		"admin.host=::":                 true,
		"listeners.a.port=1 listeners.a.host=0.0.0.0":     true,
		"cluster.listen=0.0.0.0:9091 security.login=none": true,
	} {
		sources := Sources{Sets: strings.Fields(settings)}
		if _, faults := Load(sources, testMachine); required != (len(faults) == 1 && faults[0].Key == dataDirKey) {
			t.Errorf("%q: got %v, want required=%v", settings, faults, required)
		}
		sources.DataDir = new(t.TempDir())
		if _, faults := Load(sources, testMachine); faults != nil {
			t.Errorf("%q with --data-dir: %v", settings, faults)
		}
	}
}

// imageEnviron returns the variables that the Dockerfile sets, with another data directory.
func imageEnviron(t *testing.T, dataDir string) (environ []string) {
	dockerfile, err := os.ReadFile("../../../../deploy/image/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	for word := range strings.FieldsSeq(string(dockerfile)) {
		if strings.HasPrefix(word, "PULSEMQ_") {
			environ = append(environ, strings.ReplaceAll(word, "/var/lib/pulsemq", dataDir))
		}
	}
	return environ
}

func TestTheFileOverridesAllOfTheImagesSettings(t *testing.T) {
	image := imageEnviron(t, t.TempDir())
	plain, faults := Load(Sources{Environ: image}, testMachine)
	if faults != nil || len(plain.Settings) == 0 {
		t.Fatalf("the image has no valid settings: %v", faults)
	}
	for _, s := range plain.Settings {
		file := writeFile(t, s.Key+": "+s.Value)
		l, faults := Load(Sources{Environ: image, File: &file}, testMachine)
		if faults != nil {
			t.Fatal(faults)
		}
		for _, v := range l.List() {
			if v.Name == s.Key && v.Source != file+":1" {
				t.Errorf("%s comes from %s, want the file", s.Key, v.Source)
			}
		}
	}
}

func TestDataInTheImagesDirectoryIsNotAbandoned(t *testing.T) {
	old, volume, alias := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "alias")
	load := func(inFile string, flag *string) error {
		file := writeFile(t, "storage.data-dir: "+inFile)
		if _, faults := Load(Sources{Environ: imageEnviron(t, old), File: &file, DataDir: flag}, testMachine); faults != nil {
			return faults
		}
		return nil
	}
	if err := load(volume, nil); err != nil {
		t.Errorf("with nothing in the image's directory: %v", err)
	}
	if err := os.Mkdir(filepath.Join(old, "meta"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := load(volume, nil); err == nil || !strings.Contains(err.Error(), old) {
		t.Errorf("got %v, want an error that names the image's directory", err)
	}
	if err := os.Symlink(old, alias); err != nil {
		t.Fatal(err)
	}
	if err := load(alias, nil); err != nil {
		t.Errorf("with another path to the image's directory: %v", err)
	}
	if err := load(volume, &volume); err != nil {
		t.Errorf("with a flag, which has always overridden the image: %v", err)
	}
}
