package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// Release returns a directory with the pulsemq and pulsectl of an earlier commit. They never change, so only
// the first call builds them. All checkouts share them through the user's cache directory.
func Release(commit string) (string, error) {
	root, err := goCommand("", "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return "", err
	}
	dir, err := releaseDir(root, commit)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	source, err := os.MkdirTemp("", "pulsemq-release-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	checkOut := exec.Command("sh", "-c", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", root, commit, source)
	if out, err := checkOut.CombinedOutput(); err != nil {
		return "", fmt.Errorf("check out %s: %w\n%s", commit, err, out)
	}
	built := dir + "." + filepath.Base(source)
	defer os.RemoveAll(built)
	if _, err := goCommand(source, "build", QuickBuild, "-o", built+"/", "./cmd/pulsemq", "./cmd/pulsectl"); err != nil {
		return "", err
	}
	// Another process may have finished the same build first.
	if err := os.Rename(built, dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return dir, nil
}

// releaseDir returns a release's directory in the cache. Its name depends on the source, toolchain and flags.
func releaseDir(root, commit string) (string, error) {
	tree, err := exec.Command("git", "-C", root, "rev-parse", "--verify", commit+"^{tree}").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("find commit %s: %w\n%s", commit, err, tree)
	}
	toolchain, err := goCommand(root, "env", "GOVERSION", "GOOS", "GOARCH", "GOAMD64", "GOARM64", "GOEXPERIMENT",
		"GOFIPS140", "GOFLAGS")
	if err != nil {
		return "", err
	}
	key := sha256.Sum256(fmt.Append(tree, toolchain, QuickBuild))
	cache, err := os.UserCacheDir()
	return filepath.Join(cache, "pulsemq", "releases", fmt.Sprintf("%x", key[:12])), err
}
