package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestALongDumpDoesNotHideTheLogOrTheBrokersStacks(t *testing.T) {
	const (
		logged = `{"msg":"starting","stage":"metadata"}` + "\n"
		busy   = "goroutine 7 gp=0x1 m=3 mp=0x2 [running, locked to thread]:\n" +
			"runtime.memmove()\n\truntime/memmove_amd64.s:1 +0x1\n" +
			module + "/shard/loop.(*Node).open(0x1, {0x2, 0x3})\n\t" + module + "/shard/loop/thread.go:12 +0x1\n\n"
		waiting = "goroutine 8 [select]:\nmain.run(...)\n\t/src/main.go:34\n\n"
		idle    = "SIGQUIT: quit\nPC=0x1 m=4\n\ngoroutine 0 [idle]:\nruntime.futex()\n\truntime/sys.s:1\nrax    0xca\n\n"
		want    = logged + "goroutines at SIGQUIT:\n" +
			"1 [running, locked to thread]\n\tshard/loop.(*Node).open thread.go:12\n" +
			"2 [select]\n\tmain.run main.go:34\n"
	)
	p := Process{log: filepath.Join(t.TempDir(), "log")}
	log := logged + idle + busy + waiting + waiting + strings.Repeat(idle, 200)
	if err := os.WriteFile(p.log, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := p.Said(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
