package applications

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// This needs no toolchain, so every change to a README finds out that it lacks a recipe.
func TestEveryConsumerInTheREADMEsHasARecipe(t *testing.T) {
	sdks, err := os.ReadDir("../recipes")
	if err != nil {
		t.Fatal(err)
	}
	for _, sdk := range sdks {
		t.Run(sdk.Name(), func(t *testing.T) {
			p, err := openProject(sdk.Name())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := readKnownFaults(filepath.Join(p.recipes, knownFaultsFile), p.cases()); err != nil {
				t.Error(err)
			}
		})
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCodeBlocksBecomePrograms(t *testing.T) {
	c, err := readCookbook(writeFile(t, "readme README.md\nfence py\nconsumer consume\nextension .py\n"+
		"replace demo\\n =>\n== loop: group\nblock for\nreplace print => work\n"))
	if err != nil {
		t.Fatal(err)
	}
	const today, old = "```py\ndemo\nfor consume: print\n```\n", "```py\nfor consume(): print\n```\n"
	programs, err := c.programs("", []readme{{"", today}, {"0.8", today}, {"0.7", old}, {"0.6", old}})
	var got []string
	for _, p := range programs {
		got = append(got, p.fullName(), p.source)
	}
	if want := []string{"loop", "for consume: work\n", "loop@0.7", "for consume(): work\n"}; !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
	for text, want := range map[string]string{
		today + "```py\nconsume\n```\n": "has an untested consumer",
		today + old:                     "matches two blocks",
		"```py\nproduce\n```\n":         "matches no code block",
	} {
		if _, err := c.programs("", []readme{{"", text}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want one with %q", text, err, want)
		}
	}
}

func TestAnOutdatedRecipeRunsOneEventAndIsNotInTodaysREADME(t *testing.T) {
	c, err := readCookbook(writeFile(t, "readme README.md\nfence py\nconsumer consume\nextension .py\n"+
		"== loop: group\nblock ack\n== old-loop: group outdated\nblock consume\n"))
	if err != nil {
		t.Fatal(err)
	}
	const today, old = "```py\nconsume; ack\n```\n", "```py\nconsume\n```\n"
	programs, err := c.programs("", []readme{{"", today}, {"0.9", old}})
	var got []string
	for _, c := range (&project{programs: programs}).cases() {
		if c.program.is(outdated) || c.event.name == outdated {
			got = append(got, c.name())
		}
	}
	if want := []string{"old-loop@0.9/outdated"}; !slices.Equal(got, want) {
		t.Errorf("got the cases %q and the error %v, want %q", got, err, want)
	}
	if _, err := c.programs("", []readme{{"", today + old}}); err == nil || !strings.Contains(err.Error(), "teaches the outdated") {
		t.Errorf("got the error %v for an outdated block in today's README", err)
	}
}

func TestKnownFaultsMustOccur(t *testing.T) {
	cases := []testCase{{program{recipe: &recipe{name: "loop"}}, event{name: "hung"}}}
	known, err := readKnownFaults(writeFile(t, "*/hung silent: No warning.\n*/hung lost?: A race.\n"), cases)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name       string
		violations []violation
		surprises  int
	}{
		{"loop/hung", []violation{{check: silent}}, 0},
		{"loop/hung", []violation{{check: silent}, {check: lost}}, 0},
		{"loop/hung", nil, 1},
		{"loop/hung", []violation{{check: silent}, {check: stalled}}, 1},
		{"loop/slow", []violation{{check: silent}}, 1},
	} {
		if got := known.surprises(c.name, c.violations); len(got) != c.surprises {
			t.Errorf("%s with %v: got %q, want %d surprises", c.name, c.violations, got, c.surprises)
		}
	}
	if _, err := readKnownFaults(writeFile(t, "pool/hung silent: A typo.\n"), cases); err == nil {
		t.Error("a line that matches no case was accepted")
	}
}

func TestLedgerFindsViolations(t *testing.T) {
	first, second := &instance{number: 1}, &instance{number: 2}
	for name, c := range map[string]struct {
		history func(l *ledger, ids []messageID)
		want    string
	}{
		"a commit of finished work": {func(l *ledger, ids []messageID) {
			l.finish(ids)
			l.commit(first, ids)
			l.checkStored(0, 1)
		}, ""},
		"a redelivery before the commit": {func(l *ledger, ids []messageID) {
			l.start(second, ids)
			l.commit(second, ids)
		}, ""},
		"an offset after unfinished work": {func(l *ledger, _ []messageID) { l.checkStored(0, 1) }, lost},
		"a redelivery after the commit": {func(l *ledger, ids []messageID) {
			l.commit(first, ids)
			l.start(second, ids)
		}, falseCommit},
		"a commit after a takeover": {func(l *ledger, ids []messageID) {
			l.start(second, ids)
			l.commit(first, ids)
		}, falseCommit},
	} {
		var l ledger
		ids := []messageID{l.add(0)}
		l.start(first, ids)
		c.history(&l, ids)
		got := ""
		for _, v := range l.verdict() {
			got += v.check
		}
		if got != c.want {
			t.Errorf("%s: got the violations %q, want %q", name, got, c.want)
		}
	}
}
