package defaults

import (
	"context"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// exemptions maps a pattern of commands, methods or settings without a case to the reason.
var exemptions = map[string]string{
	`^pulsectl (completion|debug|help|profile|tls|version)\b`: "it doesn't contact a broker",
	`^pulsectl console$`: "it serves the HTTP API, whose routes have cases",
	`^pulsectl mirror (check|copy-acls|promote|run|status)$`: "it needs a second site; see tools/system/switches",
	`^Admin\.CallLeader$`:             "it sends a raw request of the caller's own making",
	`^topic setting mirror\b`:         "only pulsectl mirror sets it; see tools/system/switches",
	`^topic setting (remote|local)\.`: "it needs a bucket; see tools/system/recovery",
	`^topic setting leader\.racks$`:   "it needs nodes in racks, and only moves leaders",
}

func allCalls() []call {
	calls := allReads()
	for _, c := range slices.Concat(brokerCases, clusterChanges, balancingChanges, settingChanges()) {
		calls = append(calls, c.calls...)
	}
	return calls
}

// expectCase fails unless a call matches a pattern, or the name is exempt.
func expectCase(t *testing.T, name, pattern string) {
	t.Helper()
	for exempt := range exemptions {
		if regexp.MustCompile(exempt).MatchString(name) {
			return
		}
	}
	if matcher := regexp.MustCompile(pattern); !slices.ContainsFunc(allCalls(), func(c call) bool { return matcher.MatchString(string(c)) }) {
		t.Errorf("%s has no case; add one to this package", name)
	}
}

// commandsUnder returns the commands that --help lists, at any depth.
func commandsUnder(ctl processtest.CLI, parent string) (commands []string) {
	_, listed, _ := strings.Cut(ctl.Run(parent+" --help"), "[command]\n")
	listed = regexp.MustCompile(`(?s)Examples:\n.*?\n\n|Flags:\n.*`).ReplaceAllString(listed, "")
	for _, match := range regexp.MustCompile(`(?m)^  ([a-z-]+) `).FindAllStringSubmatch(listed, -1) {
		command := strings.TrimSpace(parent + " " + match[1])
		if below := commandsUnder(ctl, command); len(below) > 0 {
			commands = append(commands, below...)
		} else {
			commands = append(commands, command)
		}
	}
	return commands
}

func TestEveryCommandHasACase(t *testing.T) {
	commands := commandsUnder(processtest.Pulsectl(t, "127.0.0.1:1"), "")
	if !slices.Contains(commands, "access acl create") {
		t.Fatalf("--help was misread as %q", commands)
	}
	for _, command := range commands {
		if command != "apply" {
			command = "pulsectl " + command
		}
		expectCase(t, command, "^"+command+"( |$)")
	}
}

func TestEveryRouteHasACase(t *testing.T) {
	text, err := os.ReadFile("../../../docs/api/openapi.yaml") // another test keeps it current
	processtest.Must(t, err)
	var api struct{ Paths map[string]map[string]any }
	processtest.Must(t, yaml.Unmarshal(text, &api))
	if len(api.Paths) == 0 {
		t.Fatal("the API has no routes")
	}
	for path, methods := range api.Paths {
		for method := range methods {
			route := strings.ToUpper(method) + " " + strings.TrimPrefix(path, "/api/v1")
			expectCase(t, route, "^"+regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route, "[^/ ]+")+"([ ?]|$)")
		}
	}
}

func TestEveryMethodHasACase(t *testing.T) {
	for method := range reflect.TypeFor[*pulsemq.Admin]().Methods() {
		if method.Type.NumIn() > 1 && method.Type.In(1) == reflect.TypeFor[context.Context]() { // it contacts a broker
			expectCase(t, "Admin."+method.Name, `^Admin\.`+method.Name+"( |$)")
		}
	}
}

func TestEverySettingHasACase(t *testing.T) {
	a := startBroker(t).clients[admin].Admin()
	topic, err := a.DescribeTopic(t.Context(), clockTopic)
	processtest.Must(t, err)
	for _, setting := range topic.Config {
		expectCase(t, "topic setting "+setting.Key, "^pulsectl topic alter .*--config "+setting.Key+"=")
	}
	group, err := a.QueueConfig(t.Context(), "any")
	processtest.Must(t, err)
	for _, setting := range group {
		expectCase(t, "group setting "+setting.Key, "^pulsectl queue alter .*--config "+setting.Key+"=")
	}
}
