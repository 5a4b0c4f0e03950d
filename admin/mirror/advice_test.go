package mirror

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// destructive matches the advice to delete a topic or its messages.
var destructive = regexp.MustCompile(`(?i)delete (it|the topic|that topic|the destination's topic|the source's messages)\b|--discard --execute`)

// A mirror can't know whether a topic has the only copy of a message, because its source may have lost or deleted it.
func TestAllAdviceToDeleteMessagesSaysToBackThemUp(t *testing.T) {
	check := func(where, text string) {
		lower := strings.ToLower(text)
		if destructive.MatchString(text) && !strings.Contains(lower, "back up") && !strings.Contains(lower, "back it up") {
			t.Errorf("%s: %s", where, text)
		}
	}
	aboutAccess := regexp.MustCompile(`--keep-user|revoked`)
	eachLiteral(t, func(file, text string) {
		if !aboutAccess.MatchString(text) {
			check(file, text)
		}
	})
	page, err := os.ReadFile("../../docs/operations/mirroring.md")
	must(t, err)
	for paragraph := range strings.SplitSeq(strings.ReplaceAll(string(page), "\n|", "\n\n|"), "\n\n") {
		if !aboutAccess.MatchString(paragraph) {
			check("mirroring.md", strings.ReplaceAll(paragraph, "\n", " "))
		}
	}
}

// eachLiteral calls visit for each literal in the package's code.
func eachLiteral(t *testing.T, visit func(file, text string)) {
	files, err := filepath.Glob("*.go")
	must(t, err)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		must(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok {
				visit(name, text.Value)
			}
			return !strings.HasSuffix(name, "_test.go")
		})
	}
}

// Without --topic, these commands would make a whole site read-only, or make both sites active.
func TestAllAdviceToDemoteOrForceNamesItsTopic(t *testing.T) {
	command := regexp.MustCompile(`(?:run pulsectl mirror demote|pulsectl mirror promote --force)( --topic)?`)
	eachLiteral(t, func(file, text string) {
		for _, match := range command.FindAllStringSubmatch(text, -1) {
			if match[1] == "" {
				t.Errorf("%s: %s", file, text)
			}
		}
	})
}

func TestEndingTheReportOfLateWritesDoesNotLetAMirrorContinueTheirTopic(t *testing.T) {
	home, away := startMirrored(t)
	home.produce("t", 0, "not copied")
	away.force()
	away.produce("t", 0, "new", "newer")
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(home, away, "t", StatePromoted, "--unset "+keyPromoted)
	away.alter("t", pulsemq.TopicChange{Unset: []string{keyPromoted}})
	expectStatus(home, away, "t", StatePromoted, "")
	expectStatus(away, home, "t", StateStopped, `--topic "t" --discard`)
}

func TestTheActiveSiteIsNotAdvisedToDemoteItsTopic(t *testing.T) {
	home, away := startMirrored(t)
	expectStatus(away, home, "t", StateSkipped, "the source is its mirror")
	for _, s := range []*fixture{home, away} {
		s.create("twin", 1)
		s.produce("twin", 0, "only here")
	}
	away.force()
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(home, away, "twin", StateSkipped, `--topic "twin" --discard --execute at the source`)
}

// An operator may have removed the offsets after comparing the topics, and early releases stored none.
func TestAFailbackWithoutPromotedOffsetsNeedsTheLastMessageAtTheSource(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	topics := []string{"equal", "trimmed", "shorter"}
	m := runMirror(home, away, Options{})
	for _, topic := range topics {
		home.create(topic, 2)
		home.produce(topic, 0, "a")
		awaitCopy(home, away, topic, 1)
	}
	m.stop()
	home.produce("trimmed", 0, "not copied")
	home.produce("shorter", 0, "not copied")
	away.force()
	away.produce("equal", 0, "new")
	away.produce("trimmed", 0, "new", "newer")
	_, err := away.admin.DeleteRecords(away.ctx, "trimmed", 0, 2)
	must(t, err)
	for _, topic := range topics {
		away.alter(topic, pulsemq.TopicChange{Unset: []string{keyPromoted}})
	}
	_, err = home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(away, home, "trimmed", StateStopped, "--discard")
	expectStatus(away, home, "shorter", StateStopped, "--discard")
	expectStatus(away, home, "equal", StateStopped, errNotTakenOver.Error())
	if !t.Failed() {
		runMirror(away, home, only("equal"))
		awaitCopy(away, home, "equal", 2)
	}
}

// A transaction's marker has an offset but no message. If it wasn't copied, the source has given that offset to a message,
// which a mirror that continued the topic would skip.
func TestAFailbackWithoutPromotedOffsetsSkipsNoMessageAfterTheLastOne(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	topics := []string{"equal", "plain", "with-id"}
	m := runMirror(home, away, Options{})
	for _, topic := range topics {
		home.create(topic, 1)
		must(t, home.begin(topic, topic).EndTransaction(home.ctx, kgo.TryCommit))
		home.awaitBounds(topic, "0-2")
		awaitCopy(home, away, topic, 1)
	}
	m.stop()
	for _, topic := range topics[1:] {
		must(t, home.begin(topic, topic).EndTransaction(home.ctx, kgo.TryAbort))
		home.awaitBounds(topic, "0-4")
	}
	away.force()
	producer, err := away.client.NewProducer()
	must(t, err)
	defer producer.Close(away.ctx)
	for _, topic := range topics {
		for _, id := range []string{"a", "b", "c"} {
			message := pulsemq.Message{Topic: topic, Value: []byte(id)}
			if topic != "plain" {
				message.ID = id
			}
			_, err := producer.Send(away.ctx, &message)
			must(t, err)
		}
		away.alter(topic, pulsemq.TopicChange{Unset: []string{keyPromoted}})
	}
	_, err = home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	expectStatus(away, home, "plain", StateStopped, "--discard")
	expectStatus(away, home, "with-id", StateStopped, "--discard")
	runMirror(away, home, Options{})
	awaitCopy(away, home, "equal", 4)
}
