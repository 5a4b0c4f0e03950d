package console

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestDistIsBuiltFromTheSources(t *testing.T) {
	top, _ := filepath.Glob("src/*.*")
	below, _ := filepath.Glob("src/*/*.*")
	hash := sha256.New()
	for _, name := range slices.Sorted(slices.Values(append(top, below...))) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		hash.Write(text)
	}
	built, _ := dist.ReadFile("dist/sources.sha256")
	if string(built) != fmt.Sprintf("%x\n", hash.Sum(nil)) {
		t.Error("dist/ is older than src/: run make console")
	}
}
