package process

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

const module = "github.com/pulsemq/pulsemq"

// QuickBuild is a flag for go build that saves a third of the compile time by turning off inlining
// in PulseMQ's own packages. It suits programs that only one test builds.
const QuickBuild = "-gcflags=" + module + "/...=-l -dwarf=false"

// Programs returns the directory that holds pulsemq, pulsectl and pulsebench. If PULSEMQ_BIN names
// a broker, that is its directory. Otherwise the programs are built into bin/test of the
// repository, which all callers share, so only the first caller after a change waits for a build.
var Programs = sync.OnceValues(func() (string, error) {
	if program := os.Getenv("PULSEMQ_BIN"); program != "" {
		return filepath.Abs(filepath.Dir(program))
	}
	return build("test", "./cmd/...")
})

// ShufflingPrograms builds pulsectl, and a pulsemq that keeps moving its partitions between shards. It returns their
// directory.
func ShufflingPrograms() (string, error) {
	return build("test-shuffle", "-tags=pulsemq_shuffle", "./cmd/pulsemq", "./cmd/pulsectl")
}

// Broker returns the path of the pulsemq program; see Programs.
func Broker() (string, error) {
	if program := os.Getenv("PULSEMQ_BIN"); program != "" {
		return filepath.Abs(program)
	}
	dir, err := Programs()
	return filepath.Join(dir, "pulsemq"), err
}

// build runs go build with some arguments, and returns the directory under bin that has the programs.
func build(name string, arguments ...string) (string, error) {
	root, err := goCommand("", "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "bin", name)
	return dir, buildInto(root, dir, arguments)
}

func buildInto(root, dir string, arguments []string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	// go test runs packages in parallel. One of them builds while the others wait.
	lock, err := os.Create(filepath.Join(dir, ".lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	arguments = append([]string{"build", "-trimpath", "-o", dir + string(os.PathSeparator)}, arguments...)
	if _, err := goCommand(root, arguments...); err != nil {
		return err
	}
	return touchSources(root)
}

// touchSources opens the programs' source directories. Go's test cache cannot see what a child
// process compiles, but it reruns a test when a directory that the test opened has changed.
func touchSources(root string) error {
	if log := flag.Lookup("test.testlogfile"); log == nil || flag.Parsed() && log.Value.String() == "" {
		return nil // go test sets this flag whenever it may cache the result
	}
	dirs, err := goCommand(root, "list", "-deps", "-f",
		"{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "./cmd/...")
	if err != nil {
		return err
	}
	for dir := range strings.Lines(dirs) {
		if _, err := os.ReadDir(strings.TrimSpace(dir)); err != nil {
			return err
		}
	}
	return nil
}

// goCommand runs the go tool without cgo, as releases are built, and returns its output.
func goCommand(dir string, arguments ...string) (string, error) {
	var stderr strings.Builder
	command := exec.Command("go", arguments...)
	command.Dir, command.Stderr = dir, &stderr
	command.Env = append(command.Environ(), "CGO_ENABLED=0")
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(arguments, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
