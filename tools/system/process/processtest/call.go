package processtest

import (
	"context"
	"errors"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// CLI runs a program. A command is split into arguments at spaces, and each input is one line. See
// process.Response for patterns.
type CLI struct {
	T       testing.TB
	Program string
	Flags   []string // they come before the command
}

// Pulsectl returns the pulsectl of this build, connected to some brokers.
func Pulsectl(t testing.TB, brokers string) CLI {
	t.Helper()
	return CLI{t, filepath.Join(Programs(t), "pulsectl"), []string{"--brokers", brokers, "--timeout", "100s"}}
}

// With returns a CLI with more flags.
func (c CLI) With(flags ...string) CLI {
	c.Flags = slices.Concat(c.Flags, flags)
	return c
}

// Command returns a command that has not been started. It is killed after Patience.
func (c CLI) Command(arguments ...string) *exec.Cmd {
	c.T.Helper()
	arguments = slices.Concat(c.Flags, arguments)
	checkWrite(c.T, strings.Join(arguments, " "))
	command := exec.CommandContext(Context(c.T), c.Program, arguments...)
	command.Env = process.Environment()
	return command
}

// Try runs a command once, whatever its exit code. It fails if the command hangs or is killed.
func (c CLI) Try(command string, input ...string) process.Response {
	c.T.Helper()
	var stdout, stderr strings.Builder
	run := c.Command(strings.Fields(command)...)
	run.Stdin, run.Stdout, run.Stderr = strings.NewReader(strings.Join(input, "\n")), &stdout, &stderr
	if err := run.Run(); err != nil && !(errors.As(err, new(*exec.ExitError)) && run.ProcessState.Exited()) {
		c.T.Fatalf("%s: %v\n%.2000s%s", command, err, &stdout, &stderr)
	}
	return process.Response{Code: run.ProcessState.ExitCode(), Output: stdout.String(), Stderr: stderr.String()}
}

// Run runs a command once and returns its output. The command must exit with 0.
func (c CLI) Run(command string, input ...string) string {
	c.T.Helper()
	return c.Expect(command, "0", input...)
}

// Expect runs a command once and returns its output. The response must match the pattern.
func (c CLI) Expect(command, pattern string, input ...string) string {
	c.T.Helper()
	return expect(c.T, command, c.Try(command, input...), pattern)
}

// Await repeats a command that only reads, and returns its last output; see process.Await.
func (c CLI) Await(command, want string, meanwhile ...string) string {
	c.T.Helper()
	return Await(c.T, command, func(command string) process.Response { return c.Try(command) }, want, meanwhile...)
}

// API sends requests such as `POST /api/v1/topics {"name":"t"}`. See process.Response for patterns.
type API struct {
	T      testing.TB
	Base   string // the URL that paths are appended to
	Header http.Header
}

// Try sends a request once, whatever its status. It fails if there is no response.
func (a API) Try(request string) process.Response {
	a.T.Helper()
	checkWrite(a.T, request)
	r, err := process.Request(context.Background(), a.Base, request, a.Header)
	Must(a.T, err)
	return r
}

// Expect sends a request once and returns the body. The response must match the pattern.
func (a API) Expect(request, pattern string) string {
	a.T.Helper()
	return expect(a.T, request, a.Try(request), pattern)
}

// Await repeats a GET request, and returns the last body; see process.Await.
func (a API) Await(request, want string, meanwhile ...string) string {
	a.T.Helper()
	return Await(a.T, request, a.Try, want, meanwhile...)
}

// Await is CLI.Await or API.Await for a test that sends the request in its own way.
func Await(t testing.TB, request string, send func(string) process.Response, want string, meanwhile ...string) string {
	t.Helper()
	Must(t, process.CheckRead(request))
	last, err := process.Await(context.Background(), Patience,
		func() (process.Response, error) { return send(request), nil }, want, meanwhile...)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	return last.Output
}

func expect(t testing.TB, request string, r process.Response, pattern string) string {
	if t.Helper(); !r.Matches(pattern) {
		t.Fatalf("%.200s\nreturns %d %.4000s%s\nwant %s", request, r.Code, r.Output, r.Stderr, pattern)
	}
	return r.Output
}

// checkWrite fails a test that writes inside Eventually.
func checkWrite(t testing.TB, request string) {
	t.Helper()
	if _, inside := polling.Load(t); inside {
		Must(t, process.CheckRead(request))
	}
}
