package main

import (
	"os"
	"regexp"
	"strings"
)

// The operator takes every message literally. Advice to delete or discard a topic is followed at once, unless it comes
// after a caution. The ledger then counts the messages.

var (
	destructive = regexp.MustCompile(`(?i)delete (it|the topic|that topic|this topic|the destination's topic)\b|--discard`)
	// A caution names another remedy first, or a condition that is false in this test.
	caution = regexp.MustCompile(`(?i)\bsave\b|--force|on purpose|to fail back`)
)

// advisesDeleting reports whether a text tells the operator to delete a topic's messages.
func advisesDeleting(text string) bool {
	at := destructive.FindStringIndex(text)
	return at != nil && !caution.MatchString(text[:at[0]])
}

// followAdvice reads the output of mirror status at a site, and the new lines in the logs of all mirrors.
func (w *world) followAdvice(s *site, all []topicStatus) {
	for _, t := range all {
		w.followAdviceIn(s, t.Topic+": "+t.Problem)
	}
	for _, m := range w.mirrors {
		for line := range strings.Lines(string(must(os.ReadFile(m.log))[m.logRead:])) {
			if strings.HasSuffix(line, "\n") {
				m.logRead += len(line)
				w.followAdviceIn(m.destination, line)
			}
		}
	}
}

// followAdviceIn deletes the topics that a text names at a site, if it says so. Even if that loses nothing, it is a
// failure, because no step of the manual expects it.
func (w *world) followAdviceIn(s *site, text string) {
	if !advisesDeleting(text) || !w.active.isUp() || !w.standby.isUp() {
		return
	}
	for _, topic := range allTopics {
		if strings.Contains(text, topic) {
			must(s.pulsectl("topic delete " + topic))
		}
	}
	copies := w.ledger.copiesAt(w.active, w.standby)
	for _, m := range w.ledger.messages {
		if m.state != writtenOff && copies[m] == 0 {
			fail("destructive advice", "following this advice at site %s deleted the only copy of %v: %s", s.name, m, strings.TrimSpace(text))
		}
	}
	fail("needless advice", "site %s advises deleting a topic: %s", s.name, strings.TrimSpace(text))
}
