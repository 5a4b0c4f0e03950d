package audit

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func record(c core.AuditConfig, events ...core.AuditEvent) *Log {
	l := Open(c, 1, slog.New(slog.DiscardHandler))
	for _, e := range events {
		l.Record(e)
	}
	l.Close()
	return l
}

func TestDenialsAreCountedAfterAPartialLine(t *testing.T) {
	f := files{audit: core.AuditConfig{Dir: t.TempDir(), FileSize: core.MiB, Files: 2}}
	if err := os.WriteFile(f.path(1), []byte(`{"ti`), 0o600); err != nil {
		t.Fatal(err)
	}
	var events []core.AuditEvent
	for port := range 100 {
		events = append(events, core.AuditEvent{Outcome: core.AuditDenied,
			Remote: fmt.Sprint("host:", port), Object: strings.Repeat("\n", 1<<16)})
	}
	record(f.audit, events...)
	text, _ := os.ReadFile(f.path(1))
	if lines := slices.Collect(strings.Lines(string(text))); len(lines) != 3 || len(text) > 8<<10 ||
		!strings.Contains(lines[2], `"repeats":99`) {
		t.Errorf("%.9000s", text)
	}
}

func TestOldAuditFilesAreDeleted(t *testing.T) {
	f := files{audit: core.AuditConfig{Dir: t.TempDir(), FileSize: 1, Files: 2}}
	record(f.audit, make([]core.AuditEvent, 5)...)
	if numbers, _ := f.numbers(); !slices.Equal(numbers, []int{4, 5}) {
		t.Error(numbers)
	}
	f.audit.Dir = f.path(5) // no directory
	if l := record(f.audit, core.AuditEvent{}); l.Dropped() != 1 {
		t.Error("a line that was not written is not counted")
	}
}

func TestLoginsLeaveRoomForChanges(t *testing.T) {
	l := &Log{queue: make(chan *line, queueMax)} // whose disk stands still
	for range queueMax {
		l.Record(core.AuditEvent{Event: core.AuditLogin})
	}
	l.Record(core.AuditEvent{Event: core.AuditPolicy})
	if l.Dropped() != queueMax/2 || len(l.queue) != queueMax/2+1 {
		t.Errorf("%d are dropped, %d wait", l.Dropped(), len(l.queue))
	}
}

func TestDifferentDenialsAreBounded(t *testing.T) {
	l := &Log{queue: make(chan *line, queueMax), repeats: map[core.AuditEvent]int{}}
	for i := range 4 * repeatsMax {
		l.Record(core.AuditEvent{Outcome: core.AuditDenied, Principal: fmt.Sprint(i)})
	}
	if l.flushRepeats(); len(l.queue) != repeatsMax+summariesMax+1 {
		t.Error(len(l.queue))
	}
}

func TestOnePrincipalCannotHideTheDenialsOfOthers(t *testing.T) {
	l := &Log{queue: make(chan *line, queueMax), repeats: map[core.AuditEvent]int{}}
	for i := range 2 * repeatsMax {
		l.Record(core.AuditEvent{Outcome: core.AuditDenied, Principal: "noisy", Object: fmt.Sprint(i)})
		l.Record(core.AuditEvent{Event: core.AuditLogin, Outcome: core.AuditDenied, Remote: "host:1",
			Principal: fmt.Sprint("guess-", i)})
	}
	l.Record(core.AuditEvent{Outcome: core.AuditDenied, Principal: "other", Object: "payroll"})
	l.flushRepeats()
	close(l.queue)
	var last []string
	for line := range l.queue {
		if line.Seq > 2*sourceRepeatsMax {
			last = append(last, fmt.Sprint(line.Principal, line.Remote, line.Object, " ", line.Repeats))
		}
	}
	if slices.Sort(last); fmt.Sprint(last) != "[host 1984 noisy 1984 otherpayroll 0]" {
		t.Errorf("the last lines are %q", last)
	}
}
