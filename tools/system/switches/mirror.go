package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// mirrorPace makes the mirror commands quicker than their defaults do.
const mirrorPace = " --interval 250ms"

// clock gets a message and a commit whenever the test waits for the mirror.
var clock = partition{topic: "clock"}

// A mirror is a process of pulsectl mirror run.
type mirror struct {
	destination  *site
	command      *exec.Cmd
	exited       chan struct{}
	log, metrics string
	logRead      int  // the bytes that the operator has seen
	old          bool // its destination has been promoted since it started
}

func (m *mirror) isRunning() bool {
	select {
	case <-m.exited:
		return false
	default:
		return true
	}
}

func (m *mirror) kill() {
	m.command.Process.Kill()
	<-m.exited
}

// newLogLines returns the complete lines that a mirror has logged since the last call.
func (m *mirror) newLogLines() []string {
	text := string(must(os.ReadFile(m.log))[m.logRead:])
	text = text[:strings.LastIndex(text, "\n")+1]
	m.logRead += len(text)
	return slices.Collect(strings.Lines(text))
}

// ensureMirror starts a mirror into the standby, unless the operator has already started one since the last switch.
func (w *world) ensureMirror() {
	if slices.ContainsFunc(w.mirrors, func(m *mirror) bool { return !m.old && m.isRunning() }) {
		return
	}
	w.startMirror("")
}

// startMirror starts a mirror into the standby with additional flags.
func (w *world) startMirror(flags string) {
	m := &mirror{destination: w.standby, exited: make(chan struct{}), metrics: must(process.FreeAddress()),
		log: filepath.Join(w.dir, fmt.Sprintf("mirror-%d-into-%s.log", len(w.mirrors)+1, w.standby.name))}
	line := "mirror run --metrics " + m.metrics + flags + mirrorPace + exceptCaches + w.active.from()
	w.note("at %s: pulsectl %s", w.standby.name, line)
	log := must(os.Create(m.log))
	defer log.Close()
	m.command = w.standby.command(line)
	m.command.Stderr = log
	check(m.command.Start())
	go func() {
		m.command.Wait()
		close(m.exited)
	}()
	w.mirrors = append(w.mirrors, m)
}

func (w *world) killMirrorsInto(s *site) {
	for _, m := range w.mirrors {
		if m.destination == s {
			m.kill()
		}
	}
}

// retireMirrors marks the mirrors into the promoted site as old, and stops them unless keep is set.
func (w *world) retireMirrors(keep bool) {
	for _, m := range w.mirrors {
		m.old = true
	}
	if w.following = false; !keep {
		w.killMirrorsInto(w.active)
	}
}

func (w *world) restartMirror() {
	if w.standby.isUp() {
		w.killMirrorsInto(w.standby)
		w.ensureMirror()
	}
}

// interruptMirror leaves a working standby without a mirror.
func (w *world) interruptMirror() {
	w.ensureFollowing()
	w.killMirrorsInto(w.standby)
}

// ensureFollowing makes sure that the standby has been set up since the last switch. Its mirror may have stopped since.
func (w *world) ensureFollowing() {
	if w.bringBack(); !w.following {
		w.awaitStandby()
	}
}

type topicStatus struct{ Topic, State, Problem string }

// status runs mirror status, whose exit code is also an error if a topic has a problem.
func (s *site) status(source *site) (all []topicStatus) {
	output, err := s.pulsectl("mirror status -o json" + source.from())
	if err != nil && len(output) == 0 {
		fail("status failed", "at site %s: %v", s.name, err)
	}
	for line := range bytes.Lines(output) {
		var t topicStatus
		check(json.Unmarshal(line, &t))
		all = append(all, t)
	}
	return all
}

// awaitStandby waits until every topic is mirroring, and has no problem.
func (w *world) awaitStandby() {
	w.ensureMirror()
	w.await("mirror problem", func() error {
		all := w.standby.status(w.active)
		w.reviewStatus(w.standby, all)
		i := slices.IndexFunc(all, func(t topicStatus) bool { return t.State != "mirroring" || t.Problem != "" })
		return process.Want(i < 0 && len(all) >= len(allTopics), "mirror status at site %s shows %+v", w.standby.name, all)
	})
	w.following = true
}

// awaitMirrorRound waits until the mirror has copied everything so far. It takes two commits of the clock, because the
// other groups may be written after the first.
func (w *world) awaitMirrorRound() {
	w.ensureFollowing()
	w.ensureMirror()
	for range 2 {
		want := w.ledger.send(w.active, clock).offset + 1
		w.active.commit(clock.topic, clock, want)
		w.await("stuck mirror", func() error {
			got := w.standby.committed(clock.topic, clock.topic)[clock]
			return process.Want(got == want, "group %s has the offset %d at site %s, want %d", clock.topic, got, w.standby.name, want)
		})
	}
}

// awaitOldMirrors waits until the mirrors into the active site have stopped copying, so that whatever they do
// when their source returns has happened.
func (w *world) awaitOldMirrors() {
	for _, m := range w.mirrors {
		w.await("old mirror", func() error {
			if m.destination != w.active || !m.isRunning() {
				return nil
			}
			response, err := http.Get("http://" + m.metrics + "/metrics")
			if err != nil {
				return process.Want(false, "%v", err)
			}
			defer response.Body.Close()
			page, err := io.ReadAll(response.Body)
			return process.Want(err == nil && !bytes.Contains(page, []byte(`state="mirroring"`)),
				"the mirror into site %s is still mirroring after the promotion", w.active.name)
		})
	}
}

// awaitNoAlerts waits until neither site has an alert about a mirror.
func (w *world) awaitNoAlerts() {
	for _, s := range []*site{w.active, w.standby} {
		w.await("mirror alert", func() error {
			var health struct {
				Findings []struct{ Alarm, Summary, Detail string }
			}
			if output, err := s.pulsectl("health -o json"); json.Unmarshal(output, &health) != nil {
				return fmt.Errorf("health at site %s: %v", s.name, err)
			}
			for _, alert := range health.Findings {
				if text := alert.Summary + ": " + alert.Detail; alert.Alarm == "MirrorProblem" {
					w.review(s, text)
					return process.Want(false, "site %s has the alert %s", s.name, text)
				}
			}
			return nil
		})
	}
}
