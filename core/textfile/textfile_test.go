package textfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	for saved, want := range map[string]string{
		"":                       "",
		"a":                      "a",
		"ä\r\n":                  "ä\r\n",
		"\xef\xbb\xbfä":          "ä",
		"\xff\xfe\xe4\x00\n\x00": "ä\n",
		"\xfe\xff\x00\xe4\x00\n": "ä\n",
		"\xe4\x00\n\x00":         "\xe4\x00\n\x00", // no encoding is guessed
	} {
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(name); err != nil || string(got) != want {
			t.Errorf("%q was read as %q (%v), want %q", saved, got, err, want)
		}
	}
}
