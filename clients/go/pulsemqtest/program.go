package pulsemqtest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
)

const brokerPackage = "github.com/pulsemq/pulsemq/cmd/pulsemq"

var (
	// packageDir is inside the application's module, even after a test has changed directories.
	packageDir, _ = os.Getwd()

	// building keeps parallel tests from compiling the same packages.
	building sync.Mutex
)

// findProgram returns the broker's binary. If none is installed, it builds one in dir.
func findProgram(given, dir string) (string, error) {
	if program := cmp.Or(given, os.Getenv("PULSEMQ_BIN")); program != "" {
		return program, nil
	}
	if program, err := exec.LookPath("pulsemq"); err == nil {
		return program, nil
	}
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		return "", fmt.Errorf("the broker doesn't run on %s: use Linux, macOS or WSL", runtime.GOOS)
	}
	building.Lock()
	defer building.Unlock()
	// Unlike go build, go run caches the linked binary. With -exec, it copies the binary instead of running it.
	program := filepath.Join(dir, "pulsemq")
	build := exec.Command("go", "run", "-exec", "cp", brokerPackage, program)
	build.Dir = packageDir
	if output, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the broker: %w; run go mod tidy, or set PULSEMQ_BIN to a pulsemq binary\n%s",
			err, output)
	}
	return program, nil
}
