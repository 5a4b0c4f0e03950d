package security

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// The blocks of shell in the manual are typed in their order, in an empty folder.
func TestManual(t *testing.T) {
	text := string(must(os.ReadFile("../../docs/operations/security.md")))
	t.Setenv("PATH", processtest.Programs(t)+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Chdir(t.TempDir()) // after the build, which needs the module's directory
	t.Setenv("PULSECTL_PROFILES", must(filepath.Abs("profiles.yaml")))
	t.Setenv("PULSECTL_PROFILE", "")
	t.Setenv("PULSECTL_BROKERS", "")
	address, said := "", ""
	for i, block := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(text,
		-1) {
		lines := strings.Split(block[1], "\n")
		if i == 0 && len(lines) > 10 {
			t.Errorf("the way to TLS and logins has %d commands", len(lines))
		}
		for _, line := range lines {
			if flags, ok := strings.CutPrefix(line, "pulsemq "); ok {
				flags = strings.TrimSuffix(flags, "&") +
					" --listen 127.0.0.1:0 --admin 127.0.0.1:0 --set kafka.port=off"
				p := must(process.Start("pulsemq", "log",
					append(strings.Fields(flags), process.Small...)...))
				defer p.Destroy()
				address = p.Address
				continue
			}
			line = strings.ReplaceAll(line, "127.0.0.1:9090", address)
			out, err := exec.Command("/bin/sh", "-c", line).CombinedOutput()
			if said += string(out); err != nil {
				t.Fatalf("%s\n%s%v", line, out, err)
			}
		}
	}
	if !strings.Contains(said, "hello") {
		t.Errorf("the record was not read:\n%s", said)
	}
}
