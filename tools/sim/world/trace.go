package world

import (
	"fmt"
	"strings"
)

// linesKept is how many recent events a trace keeps.
const linesKept = 60

// trace is a hash of all events, plus the most recent ones in readable form.
type trace struct {
	Digest uint64
	count  int
	lines  [linesKept]line
	Loud   bool // print every event
}

type line struct {
	at   int64
	what string
	args [4]int64
}

// note adds an event. The meaning of args depends on the event's name.
func (t *trace) note(at int64, what string, args ...int64) {
	l := line{at: at, what: what}
	copy(l.args[:], args)
	t.mix(uint64(at))
	for i := range len(what) {
		t.Digest = (t.Digest ^ uint64(what[i])) * 0x100000001b3
	}
	for _, v := range l.args {
		t.mix(uint64(v))
	}
	t.lines[t.count%linesKept] = l
	t.count++
	if t.Loud {
		fmt.Println(l.String())
	}
}

func (t *trace) mix(v uint64) {
	t.Digest = (t.Digest ^ v) * 0x9e3779b97f4a7c15
	t.Digest ^= t.Digest >> 29
}

func (l *line) String() string {
	return fmt.Sprintf("%12.6fs %-28s %d %d %d %d", float64(l.at)/1e9, l.what, l.args[0], l.args[1],
		l.args[2], l.args[3])
}

// Last formats the most recent events.
func (t *trace) Last() string {
	var b strings.Builder
	for i := max(0, t.count-linesKept); i < t.count; i++ {
		b.WriteString(t.lines[i%linesKept].String())
		b.WriteByte('\n')
	}
	return b.String()
}
