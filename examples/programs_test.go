package examples

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// programs are the Go programs in the guides. Each setup prepares the topics as its page does.
var programs = []struct{ file, page, setup string }{
	{"consumer-group/main.go", "../docs/groups.md", `
		pulsectl topic create orders --partitions 4
		printf 'chair\ntable\n' | pulsectl produce orders --key ada`},
	{"request-reply/main.go", "../docs/messages/request-reply.md", `
		pulsectl topic create prices
		pulsectl topic create prices.replies --config message.ttl.ms=10m`},
}

func TestProgramOutputMatchesTheDocs(t *testing.T) {
	bin := processtest.Programs(t)
	for _, p := range programs {
		t.Run(filepath.Dir(p.file), func(t *testing.T) {
			t.Parallel()
			term := newTerminal(t, bin)
			term.run(p.setup)
			term.save("main.go", read(t, p.file))
			output := term.run(`go -C "$REPO" run "$PWD/main.go"`)
			if !slices.Contains(blocks(read(t, p.page)), block{kind: "text", text: output}) {
				t.Errorf("%s does not show the program's output:\n%s", p.page, output)
			}
		})
	}
}
