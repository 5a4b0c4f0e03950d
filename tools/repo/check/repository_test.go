package check

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// root is the repository's directory as seen from this package.
const root = "../../.."

// skipped are directories that hold nothing of ours.
var skipped = map[string]bool{".git": true, "bin": true, "data": true, "node_modules": true,
	"testdata": true, "target": true, "obj": true, "build": true, ".venv": true, ".sdk": true, "_previous": true}

// allFiles walks the repository once, because some tests look up hundreds of names.
var allFiles = sync.OnceValues(func() (found []string, err error) {
	err = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != root && skipped[entry.Name()]:
			return filepath.SkipDir
		case !entry.IsDir():
			relative, err := filepath.Rel(root, name)
			found = append(found, filepath.ToSlash(relative))
			return err
		}
		return nil
	})
	return found, err
})

// files returns the slash-separated paths of all files whose name ends in suffix.
func files(t *testing.T, suffix string) (found []string) {
	t.Helper()
	all, err := allFiles()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range all {
		if strings.HasSuffix(path.Base(file), suffix) {
			found = append(found, file)
		}
	}
	return found
}

// read returns the text of a file of the repository.
func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// exists reports whether the repository has a file or directory of that name.
func exists(name string) bool {
	_, err := os.Stat(filepath.Join(root, filepath.FromSlash(path.Clean(name))))
	return err == nil
}
