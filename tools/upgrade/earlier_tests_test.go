package upgrade

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

var (
	everything = flag.Bool("all", false, "run all of the earlier releases' scripts and scenarios, instead of a sample")
	sdk        = flag.String("sdk", "go", "the SDK that runs the earlier scenarios; the arguments are its adapter's command")
)

const (
	scriptSample   = "^(auto_create|cluster|contract|dlq|group|queue|queue_life|topic)$"
	scenarioSample = "^(admin|queue)/"
)

// A release's own tests record what its users could rely on. They run here against this build, on new
// data directories and therefore at the newest feature level.
func TestEarlierTestsStillPass(t *testing.T) {
	all := slices.DeleteFunc(sources(t), func(s source) bool { return s.level < core.LevelMirroring }) // before 0.3
	for i, s := range all {
		// Each release's tests must be compiled, so the sample has only the oldest release and the latest two.
		if *everything || i == 0 || i >= len(all)-2 {
			t.Run(s.version, s.runOwnTests)
		}
	}
}

func (s source) runOwnTests(t *testing.T) {
	scripts, scenarios := scriptSample, scenarioSample
	if *everything {
		scripts, scenarios = ".", "."
	}
	t.Setenv("PULSEMQ_BIN", processtest.Broker(t))
	t.Setenv("PATH", processtest.Programs(t)+string(os.PathListSeparator)+os.Getenv("PATH"))
	tree := s.checkOut(t)
	processtest.Must(t, applyDifferences(tree, string(must(os.ReadFile("differences/"+s.version+".txt")))))

	t.Run("scripts", func(t *testing.T) {
		// The release's harness would put its own pulsectl first in PATH.
		harness := filepath.Join(tree, "cmd/pulsectl/script_test.go")
		text := must(replaceOnce(string(must(os.ReadFile(harness))), `{"pulsectl": main}`, "{}"))
		processtest.Must(t, os.WriteFile(harness, []byte(text), 0o600))
		goTest(t, tree, "./cmd/pulsectl", "^Test(System)?Scripts$/"+scripts)
	})
	if *everything {
		t.Run("restore-drill", func(t *testing.T) { goTest(t, tree, "./tools/tiering", "^TestRehearsal") })
	}
	t.Run("earlier-sdk", func(t *testing.T) {
		t.Log(run(t, tree, "go", "run", process.QuickBuild, "./clients/conformance", "-run", scenarios))
	})
	t.Run("current-sdk", func(t *testing.T) {
		t.Log(run(t, "../../clients/"+*sdk, append([]string{"go", "run", "../conformance", "-sdk", *sdk, "-run", scenarios,
			"-scenarios", filepath.Join(tree, "clients/conformance/scenarios"), "--"}, flag.Args()...)...))
	})
}

// goTest runs the tests of a package that match a pattern. There must be at least one.
func goTest(t *testing.T, tree, pkg, pattern string) {
	out := run(t, tree, "go", "test", process.QuickBuild, "-vet=off", "-count=1", "-timeout=30m", "-parallel=4", "-run", pattern, pkg)
	if strings.Contains(out, "no tests to run") {
		t.Fatalf("no test in %s matches %s", pkg, pattern)
	}
}
