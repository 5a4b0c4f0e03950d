package core

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Readers copy a setting such as `storage.scrub-rate=auto` from the manual, so the broker must accept it as written.
func TestSettingsInTheManualAreValid(t *testing.T) {
	domains := map[string]Domain{}
	for _, key := range Keys() {
		domains[key.Name] = key.Domain
	}
	for _, key := range TopicKeys() {
		domains[key.Name] = key.Domain
	}
	setting := regexp.MustCompile("`([a-z.-]+)=([^` ]+)`")
	manual, checked := os.DirFS("../docs"), 0
	err := fs.WalkDir(manual, ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(page, ".md") {
			return err
		}
		text, err := fs.ReadFile(manual, page)
		for _, match := range setting.FindAllStringSubmatch(string(text), -1) {
			if domain, known := domains[match[1]]; known {
				checked++
				if _, err := domain.parse(match[2]); err != nil {
					t.Errorf("docs/%s: %s: %v", page, match[0], err)
				}
			}
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d settings, error: %v", checked, err)
	}
}
