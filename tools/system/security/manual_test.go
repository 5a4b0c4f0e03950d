package security

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// reader types the manual's commands in an empty directory.
type reader struct {
	*testing.T
	text    string
	address string // of a broker; it replaces 127.0.0.1:9090
}

func newReader(t *testing.T) *reader {
	text := string(must(os.ReadFile("../../../docs/operations/security.md")))
	t.Setenv("PATH", processtest.Programs(t)+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Chdir(t.TempDir()) // after the build, which needs the module's directory
	t.Setenv("PULSECTL_PROFILES", must(filepath.Abs("profiles.yaml")))
	t.Setenv("PULSECTL_PROFILE", "")
	t.Setenv("PULSECTL_BROKERS", "")
	return &reader{T: t, text: text}
}

// blocks returns the lines of each code block in a language.
func (r *reader) blocks(language string) (blocks [][]string) {
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)\n```").FindAllStringSubmatch(r.text, -1) {
		blocks = append(blocks, strings.Split(m[1], "\n"))
	}
	return blocks
}

func (r *reader) run(lines ...string) (output string) {
	r.Helper()
	for _, line := range lines {
		line = strings.ReplaceAll(line, "127.0.0.1:9090", r.address)
		out, err := exec.Command("/bin/sh", "-c", line).CombinedOutput()
		if output += string(out); err != nil {
			r.Fatalf("%s\n%s%v", line, out, err)
		}
	}
	return output
}

// finish runs what follows the start of the brokers, except for the section on a new cluster.
func (r *reader) finish() {
	blocks := r.blocks("sh")
	if output := r.run(blocks[0][2:]...); !strings.Contains(output, "hello") {
		r.Errorf("the message was not read:\n%s", output)
	}
	r.run(slices.Concat(blocks[2:]...)...)
}

func TestManual(t *testing.T) {
	r := newReader(t)
	first := r.blocks("sh")[0]
	if len(first) > 10 {
		t.Errorf("enabling TLS and authentication takes %d commands", len(first))
	}
	r.run(first[0])
	p := processtest.NewNode(t)
	p.Data, p.Arguments = "data", append(p.Arguments, strings.Fields(strings.TrimSuffix(first[1], "&"))[1:]...)
	p.Start()
	r.address = p.Address
	r.finish()
}

func TestManualOnThreeNodes(t *testing.T) {
	r := newReader(t)
	r.run(r.blocks("sh")[1]...)
	c := processtest.NewCluster(t, 3)
	c.Client = []pulsemq.ClientOption{pulsemq.ClientCA("tls/ca.pem")}
	for _, n := range c.Nodes {
		file := fmt.Sprintf("node-%d.yaml", n.ID)
		settings := strings.ReplaceAll(strings.Join(r.blocks("yaml")[0], "\n"), "-N.", fmt.Sprintf("-%d.", n.ID))
		check(os.WriteFile(file, []byte(settings), 0o600))
		n.Arguments = append(n.Arguments, "--config", file)
	}
	c.Nodes[2].Data = "data" // admin.sock must work on a node that is not the controller
	c.Start()
	r.address = c.Nodes[1].Clients
	r.finish()

	for _, n := range c.Nodes {
		url := "http://" + n.Admin + "/api/v1/overview"
		overview := r.run(`curl --noproxy '*' -fsS -u "ops:$(cat ops.secret)" ` + url)
		if strings.Contains(overview, `"error"`) {
			t.Errorf("the console of node %d cannot reach all nodes: %s", n.ID, overview)
		}
	}
}
