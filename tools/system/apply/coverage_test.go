package apply

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func sampleRounds() (all []round) {
	for seed := range uint64(sampleSeeds) {
		all = append(all, generate(seed).rounds...)
	}
	return all
}

// offline returns a pulsectl for commands that end before they connect.
func offline(t *testing.T) processtest.CLI {
	return processtest.Pulsectl(t, "unix:"+filepath.Join(t.TempDir(), "no.sock"))
}

func TestSampleHasEveryCombinationOfFlags(t *testing.T) {
	used := map[string]bool{}
	for _, r := range sampleRounds() {
		for _, verb := range []string{"diff", "apply"} {
			used[strings.Join(slices.Sorted(slices.Values(strings.Fields(r.command(verb)))), " ")] = true
		}
	}
	for _, command := range []string{"diff", "apply", "access diff", "access apply"} {
		_, help, _ := strings.Cut(offline(t).Run(command+" --help"), "\nFlags:\n")
		help, _, _ = strings.Cut(help, "\n\n")
		var flags []string
		for _, match := range regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[\w-]+)`).FindAllStringSubmatch(help, -1) {
			if match[1] != "--file" && match[1] != "--help" {
				flags = append(flags, match[1])
			}
		}
		if len(flags) == 0 {
			t.Fatalf("the help of %s lists no flags:\n%s", command, help)
		}
		for _, subset := range subsets(flags) {
			if !used[strings.Join(slices.Sorted(slices.Values(append(strings.Fields(command), subset...))), " ")] {
				t.Errorf("the sample never runs %s with exactly %v; see invocations", command, subset)
			}
		}
	}
}

// A file with an unknown key makes pulsectl list the keys that it accepts in that place.
func TestSampleHasEveryKeyOfAFile(t *testing.T) {
	var files []any
	for _, r := range sampleRounds() {
		var decoded any
		check(json.Unmarshal(must(json.Marshal(r.file)), &decoded))
		files = append(files, decoded)
	}
	// A * stands for any name, and a - for any item of a list.
	for _, place := range []string{"", "topics *", "topics * schedules *", "groups *", "access *", "access * quota", "access * acls -", "ignore"} {
		text, values := "{unknown: 1}", files
		for _, key := range slices.Backward(strings.Fields(place)) {
			if key == "-" {
				text = "[" + text + "]"
			} else {
				text = "{" + strings.ReplaceAll(key, "*", "name") + ": " + text + "}"
			}
		}
		for key := range strings.FieldsSeq(place) {
			values = children(values, key)
		}
		path := filepath.Join(t.TempDir(), "file.yaml")
		check(os.WriteFile(path, []byte(text), 0o600))
		response := offline(t).Try("diff -f " + path)
		accepted := regexp.MustCompile(`the keys here are (.*)`).FindStringSubmatch(response.Stderr)
		if accepted == nil {
			t.Fatalf("diff lists no keys for %s: %v", text, response)
		}
		for _, key := range regexp.MustCompile(`,? and |, `).Split(accepted[1], -1) {
			if len(children(values, key)) == 0 {
				t.Errorf("no file of the sample has the key %s in %q", key, place)
			}
		}
	}
}

// children returns the values under a key of decoded JSON objects, or the items of lists.
func children(parents []any, key string) (found []any) {
	for _, parent := range parents {
		if items, isList := parent.([]any); isList {
			found = append(found, items...)
		}
		object, _ := parent.(map[string]any)
		for name, value := range object {
			if key == "*" || key == name {
				found = append(found, value)
			}
		}
	}
	return found
}

func TestGeneratorHasEverySetting(t *testing.T) {
	exempt := map[string]string{
		"dead.letter.former.sources": "the broker sets it",
		"leader.racks":               "the brokers have no racks",
		"remote.storage.enable":      "the brokers have no bucket",
		"remote.log.copy.disable":    "the brokers have no bucket",
	}
	require := func(keys []string, generated ...[]setting) {
		for _, key := range keys {
			found := slices.ContainsFunc(slices.Concat(generated...), func(s setting) bool { return s.key == key })
			if !found && exempt[key] == "" && !core.IsMirrorSetting(key) {
				t.Errorf("add the setting %s to vocabulary_test.go", key)
			}
		}
	}
	require(core.TopicKeyNames(), keepingSettings, compactionSettings, []setting{cleanupPolicy}, otherTopicSettings)
	require(core.QueueGroupKeyNames(), []setting{groupFilter}, otherGroupSettings, temporaryGroupSettings)
}
