package kafka

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// mirrorCommand is a pulsectl mirror command that runs in the background.
type mirrorCommand struct {
	*exec.Cmd
	t      *testing.T
	output string // a file with both of its streams
}

func (b *broker) startMirror(arguments ...string) *mirrorCommand {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*responseWait)
	c := &mirrorCommand{exec.CommandContext(ctx, b.Ctl.Program,
		slices.Concat([]string{"--brokers", b.native, "--timeout", responseWait.String(), "mirror"}, arguments)...),
		b.t, filepath.Join(b.t.TempDir(), "output")}
	output, err := os.Create(c.output)
	must(b.t, err)
	defer output.Close()
	c.Stdout, c.Stderr = output, output
	must(b.t, c.Start())
	b.t.Cleanup(func() {
		cancel()
		if _ = c.Wait(); b.t.Failed() || testing.Verbose() {
			b.t.Logf("pulsectl mirror %s:\n%s", strings.Join(arguments, " "), c.said())
		}
	})
	return c
}

func (c *mirrorCommand) said() string {
	text, _ := os.ReadFile(c.output)
	return string(text)
}

// await waits until the output matches a pattern, and returns the match.
func (c *mirrorCommand) await(pattern string) (match string) {
	c.t.Helper()
	processtest.Eventually(c.t, func() bool {
		match = regexp.MustCompile(pattern).FindString(c.said())
		return match != ""
	})
	return match
}

// expect waits for the command to end, and checks its exit code and that its output has some texts.
func (c *mirrorCommand) expect(code int, texts ...string) {
	c.t.Helper()
	if _ = c.Wait(); c.ProcessState.ExitCode() != code {
		c.t.Fatalf("%v: got %v, want exit code %d", c.Args, c.ProcessState, code)
	}
	for _, text := range texts {
		if !strings.Contains(c.said(), text) {
			c.t.Fatalf("%v: the output lacks %q", c.Args, text)
		}
	}
}

// Both users have only the permissions that the manual lists.
func TestMirrorWithTLSAndPasswords(t *testing.T) {
	t.Parallel()
	source, destination := startSecured(t), startSecured(t)
	sourceFiles, destinationFiles := filepath.Dir(source.ca), filepath.Dir(destination.ca)
	source.Set("tls.client-ca-file=" + source.ca)
	source.restart()
	source.pulsectl("", "topic", "create", "orders")
	source.pulsectl("a\nb\nc\n", "produce", "orders")
	source.pulsectl("", "consume", "orders", "--group", "billing", "--count", "2")
	source.pulsectl("", "tls", "issue", "mirror", "--client", "--dir", sourceFiles)
	source.pulsectl("", "grant", "consume", "*", "--to", "app")
	source.pulsectl("", "grant", "see", "*", "--on", "group", "--to", "app")
	source.pulsectl("", "grant", "consume", "ord*", "--to", "cert:mirror")
	destination.pulsectl("", "grant", "manage", "*", "--to", "app")
	destination.pulsectl("", "grant", "produce", "*", "--to", "app")
	destination.pulsectl("", "grant", "consume", "*", "--to", "app")
	destination.pulsectl("", "grant", "manage", "*", "--on", "group", "--to", "app")
	overTLS := *destination.broker
	overTLS.native = destination.Address
	mirror := func(command string, arguments ...string) *mirrorCommand {
		if !slices.Contains(arguments, "--from") {
			arguments = append(arguments, "--from", "kafka://"+source.kafka)
		}
		return overTLS.startMirror(slices.Concat([]string{command,
			"--ca", destination.ca, "--user", "app", "--secret-file", destinationFiles + "/app"}, arguments)...)
	}
	login := func(secret string, more ...string) []string {
		return append([]string{"--from-ca", source.ca, "--from-user", "app", "--from-secret-file", secret}, more...)
	}

	mirror("run").expect(1, "kafkas://")
	mirror("run", "--from", "kafkas://"+source.kafka).expect(1, "--from-ca")
	mirror("run", "--from-ca", source.ca).expect(1, "--from-user")
	mirror("run", login(destinationFiles+"/app")...).expect(1, "check --from-user, --from-secret-file and --from-sasl")
	for _, mechanism := range []string{"plain", "scram-sha-512"} {
		mirror("status", login(sourceFiles+"/app", "--from-sasl", mechanism)...).expect(0, "orders  missing")
	}
	restricted := func(more ...string) []string {
		return append([]string{"--from-ca", source.ca, "--from-cert", sourceFiles + "/mirror.pem",
			"--from-cert-key", sourceFiles + "/mirror.key"}, more...)
	}
	mirror("status", restricted("--topic", "order*")...).expect(0, "orders  missing")
	mirror("status", restricted()...).expect(3, `unreadable`, `may hide topics that match "*"`)

	mirror("run", login(sourceFiles+"/app")...).expect(1, "--users=false")
	run := mirror("run", login(sourceFiles+"/app", "--users=false", "--interval", "20ms", "--metrics", "127.0.0.1:0")...)
	run.await(`progress topics=1 problems=0 lag=0 messages=3`)
	response, err := http.Get(run.await(`http://\S+/metrics`))
	must(t, err)
	defer response.Body.Close()
	if metrics, _ := io.ReadAll(response.Body); !strings.Contains(string(metrics),
		`pulsectl_mirror_lag_offsets{topic="orders",partition="0"} 0`) || !strings.Contains(string(metrics), "\ngo_goroutines ") {
		t.Errorf("the metrics lack the lag or the goroutines:\n%s", metrics)
	}
	mirror("promote", restricted("--topic", "orders", "--interval", "20ms", "--execute")...).
		expect(1, `may hide groups that match "*"`, "Nothing was promoted")
	mirror("promote", login(sourceFiles+"/app", "--interval", "20ms", "--quiet-period", "0", "--execute", "-o", "json")...).
		expect(0, `{"executed":true,"topics":[{"topic":"orders"`, `"groups":[{"group":"billing","partitions":1,`)
	if got := destination.pulsectl("", "consume", "orders", "--group", "billing", "--count", "1"); !slices.Contains(strings.Fields(got), "c") {
		t.Errorf("the group continues with %q, want c", got)
	}
	if strings.Contains(run.said(), source.secret) || strings.Contains(run.said(), destination.secret) {
		t.Error("the log contains a password")
	}
}
