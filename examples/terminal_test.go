package examples

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// terminal is a reader's shell: an empty directory, pulsectl on the PATH, and a broker of its own.
type terminal struct {
	*testing.T
	dir    string
	env    []string
	broker *processtest.Node
}

func newTerminal(t *testing.T, bin string) *terminal {
	t.Helper()
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	broker := processtest.Start(t)
	term := &terminal{T: t, dir: t.TempDir(), broker: broker, env: append(os.Environ(),
		"REPO="+repository,
		"PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"PULSECTL_BROKERS="+broker.Address,
		"PYTHONUNBUFFERED=1", // Python buffers its output when it does not go to a terminal.
	)}
	// With the repository's checksums, "go mod tidy" does not need the checksum database.
	term.save("go.sum", read(t, "../go.sum"))
	return term
}

// save writes a file, replacing the default addresses with those of the test's broker.
func (t *terminal) save(name, text string) {
	t.Helper()
	text = strings.NewReplacer("127.0.0.1:9090", t.broker.Address,
		"127.0.0.1:9080", t.broker.Admin).Replace(text)
	if err := os.WriteFile(filepath.Join(t.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (t *terminal) command(script string) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-ec", script)
	cmd.Dir, cmd.Env = t.dir, t.env
	return cmd
}

// run runs a script that must succeed and returns everything it printed.
func (t *terminal) run(script string) string {
	t.Helper()
	output, err := t.command(script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s\nfailed (%v) and printed\n%s", script, err, output)
	}
	return string(output)
}

// interrupt starts a command, expects its output line by line, and then presses Ctrl-C.
// The command must exit without printing anything else.
func (t *terminal) interrupt(command, want string) {
	t.Helper()
	cmd := t.command("exec " + command + " 2>&1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait() // The exit code after Ctrl-C differs between languages.
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)

	output := bufio.NewReader(pipe)
	for line := range strings.Lines(want) {
		if got, err := output.ReadString('\n'); got != line {
			t.Fatalf("%s printed %q (%v), want %q", command, got, err, line)
		}
	}
	if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(output); err != nil || len(rest) > 0 {
		t.Fatalf("%s printed %q (%v) after Ctrl-C, want nothing", command, rest, err)
	}
}
