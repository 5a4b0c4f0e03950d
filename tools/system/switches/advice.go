package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The operator takes every message literally, and follows any advice to delete or discard a topic. The ledger then
// counts the messages.

var (
	advisesDeleting = regexp.MustCompile(`(?i)delete (it|(the|that|this|the destination's) topic)\b|--discard`).MatchString
	advisesBackup   = regexp.MustCompile(`(?i)back (it )?up`).MatchString
)

// reviewStatus reads the output of mirror status at a site, and the new lines in the logs of all mirrors.
func (w *world) reviewStatus(s *site, all []topicStatus) {
	for _, t := range all {
		w.review(s, t.Topic+": "+t.Problem)
	}
	for _, m := range w.mirrors {
		for _, line := range m.newLogLines() {
			w.review(m.destination, line)
		}
	}
}

// review reads a text from a site whose topics are all needed. Advice to delete one is a failure even if it loses nothing.
func (w *world) review(s *site, text string) {
	if advisesDeleting(text) {
		w.followAdvice(s, text)
		fail("needless advice", "site %s advises deleting a topic: %s", s.name, strings.TrimSpace(text))
	}
}

// followAdvice checks that every message would remain if the topics that a text names were deleted at a site. If the text
// asks for a backup, the backup's messages count too. The topics themselves stay, so that the history can continue.
func (w *world) followAdvice(s *site, text string) {
	if !advisesDeleting(text) {
		return
	}
	deleted := slices.DeleteFunc(slices.Clone(allTopics), func(topic string) bool { return !strings.Contains(text, topic) })
	remaining := slices.DeleteFunc([]*site{w.active, w.standby}, func(other *site) bool { return other == s || !other.isUp() })
	if advisesBackup(text) {
		scratch := w.newSite("scratch")
		defer os.RemoveAll(filepath.Dir(scratch.node().Data))
		defer w.crash(scratch)
		scratch.start()
		backup := filepath.Join(filepath.Dir(scratch.node().Data), "backup")
		must(s.pulsectl("backup " + backup + " " + strings.Join(deleted, " ")))
		must(scratch.pulsectl("restore " + backup))
		remaining = append(remaining, scratch)
	}
	before, after := w.ledger.copiesAt(s), w.ledger.copiesAt(remaining...)
	for _, m := range w.ledger.messages {
		if slices.Contains(deleted, m.topic) && m.state != writtenOff && before[m] > 0 && after[m] == 0 {
			fail("destructive advice", "at site %s, this deletes the only copy of %v: %s", s.name, m, strings.TrimSpace(text))
		}
	}
}
