package kafka

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// installed is the directory that ./install has filled. Tests that need it are skipped without.
func installed(t *testing.T) string {
	dir := os.Getenv("KAFKA_CLIENTS")
	if dir == "" {
		t.Skip("KAFKA_CLIENTS is not set; make kafka runs this")
	}
	return dir
}

// java is the command that runs a class with the jars of a profile of smoke/java/pom.xml.
func java(t *testing.T, profile string, arguments ...string) []string {
	dir := installed(t)
	return append([]string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", dir + "/classes:" + dir + "/" + profile + "/*"}, arguments...)
}

// program is a client that runs until its test ends, at the longest.
type program struct {
	*exec.Cmd
	output string // a file
}

func launch(t *testing.T, command ...string) *program {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*responseWait)
	dir := t.TempDir()
	p := &program{exec.CommandContext(ctx, command[0], command[1:]...),
		filepath.Join(dir, "output")}
	output, err := os.Create(p.output)
	must(t, err)
	defer output.Close()
	var said strings.Builder
	p.Stdout, p.Stderr = output, &said
	p.Env = append(os.Environ(), "PYTHONPATH="+installed(t)+"/python",
		"KAFKA_JVM_FLAGS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // less CPU time in a short run
	t.Cleanup(func() {
		cancel()
		if _ = p.Wait(); t.Failed() && said.Len() > 0 {
			t.Logf("%s:\n%s", command, said.String()[max(0, said.Len()-3000):])
		}
	})
	must(t, p.Start())
	return p
}

// printed is the words of its output so far.
func (p *program) printed() []string {
	output, _ := os.ReadFile(p.output)
	return strings.Fields(string(output))
}

// run returns what a command prints, with single spaces between the words.
func run(t *testing.T, command ...string) string {
	t.Helper()
	p := launch(t, command...)
	err := p.Wait()
	output := strings.Join(p.printed(), " ")
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
	return output
}

var must = processtest.Must
