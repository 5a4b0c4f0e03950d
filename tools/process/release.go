package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Release returns a directory with the pulsemq and pulsectl of an earlier commit. They never change, so only
// the first call builds them.
func Release(commit string) (string, error) {
	root, err := goCommand("", "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "bin", "test", "release-"+commit)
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
	if _, err := goCommand(source, "build", QuickBuild, "-o", dir+".new/", "./cmd/pulsemq", "./cmd/pulsectl"); err != nil {
		return "", err
	}
	return dir, os.Rename(dir+".new", dir)
}
