package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is one data directory and address, whichever release serves them.
type fixture struct {
	*testing.T
	*processtest.Node
}

// with makes a release serve the next start.
func (s *fixture) with(r release) *processtest.Node {
	r.install(s.Node.Node)
	return s.Node
}

// withoutLogins keeps clients anonymous, although there are users.
const withoutLogins = "security.login=none"

// settingLevels has the level of the first release that knows a test's setting.
var settingLevels = map[string]core.Level{process.ImmediateRetries: core.LevelOperations, withoutLogins: core.LevelCluster}

// install makes the release serve a node's next start, without the test settings that it doesn't know.
func (r release) install(n *process.Node) {
	n.Program, n.WithoutKafka = r.dir+"/pulsemq", r.level == core.LevelFirst
	for setting, level := range settingLevels {
		if i := slices.Index(n.Arguments, setting); i > 0 && r.level < level {
			n.Arguments = slices.Concat(n.Arguments[:i-1], n.Arguments[i+1:])
		}
	}
}

// ctl runs a release's pulsectl once.
func (s *fixture) ctl(r release, command string, input ...string) string {
	s.Helper()
	return processtest.CLI{T: s.T, Program: r.dir + "/pulsectl", Flags: s.Ctl.Flags}.Run(command, input...)
}

// root returns a release's pulsectl, connected to the admin socket.
func (s *fixture) root(r release) processtest.CLI {
	return processtest.CLI{T: s.T, Program: r.dir + "/pulsectl", Flags: []string{"--brokers", "unix:" + s.Data + "/admin.sock"}}
}

// wantOutput checks the standard output of this build's pulsectl.
func (s *fixture) wantOutput(command, want string) {
	s.Helper()
	if got := s.Ctl.Run(command); got != want {
		s.Fatalf("%s prints %q, want %q", command, got, want)
	}
}

func (s *fixture) wantLevel(level core.Level) {
	s.Helper()
	s.Ctl.Expect("upgrade status -o json", fmt.Sprintf(`0 "finalized":%d,`, level))
}

func numbers(from, to int) string {
	var b strings.Builder
	for n := from; n < to; n++ {
		fmt.Fprintln(&b, n)
	}
	return b.String()
}
