package main

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestGoClientConforms(t *testing.T) {
	processtest.Broker(t) // puts the test in the process layer
	err := conform("go", nil, scenarios(), "", false, false)
	names, _ := errors.AsType[failedScenarios](err)
	for _, name := range names { // so that test reports name them
		t.Run(name, func(t *testing.T) { t.Error("the scenario failed; its steps are in the package's output") })
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestConformancePageIsUpToDate(t *testing.T) {
	want, err := page()
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(inRepository(pagePath)); !bytes.Equal(got, want) {
		t.Errorf("%s is stale: go run ./clients/conformance -write", pagePath)
	}
}

func TestPitfallsNameScenarios(t *testing.T) {
	readme, _ := os.ReadFile("README.md")
	rows := regexp.MustCompile(`(?m)^\| \d+ \|.*`).FindAllString(string(readme), -1)
	if len(rows) == 0 {
		t.Fatal("the README has no table of pitfalls")
	}
	names := regexp.MustCompile(`\w+/[\w-]+`).FindAllString(strings.Join(rows, ""), -1)
	for _, name := range names {
		if !slices.ContainsFunc(scenarios(), func(s scenario) bool { return s.name == name }) {
			t.Errorf("the README names %s, which is not a scenario", name)
		}
	}
}

// Each title is what the runner has to complain of.
const wrongScenarios = `
== value: expected values=two
ref create_topic partitions=1
ref send values=one
ref log -> values=two
== error: unexpected error UNKNOWN_TOPIC
ref send values=one
== until-skips: expected values=two
ref create_topic partitions=1
ref send values=one,two
a connect
k consumer
until k read -> values=two
== until-error: unexpected error NOT_ALLOWED
ref create_topic partitions=1
a connect
a fault command=LIST_OFFSETS do=refuse code=NOT_ALLOWED
until a offsets at=latest -> offsets=0
== until-any-error: accepts any error
until ref log -> values=one meanwhile error=*
== until-writes: can't repeat send
until ref send values=one
== fault: was triggered 0 times
a connect
a fault command=PRODUCE do=drop-after
== waits: expected the request to be pending
ref create_topic partitions=1
ref send values=one
a connect
k consumer
k ask
k waits for=60000
`

func TestWrongScenariosFail(t *testing.T) {
	processtest.Broker(t)
	k, err := newKit()
	if err != nil {
		t.Fatal(err)
	}
	defer k.close()
	for i, s := range parseScenarios("wrong", wrongScenarios) {
		err := newRun(k, new(goadapter.Adapter), i).run(s)
		if err == nil || !strings.Contains(err.Error(), s.title) {
			t.Errorf("%s: %v", s.name, err)
		}
	}
}

func TestAStepCanBeLimitedToSomeSDKs(t *testing.T) {
	s := scenario{steps: []string{"a connect", "only java,dotnet q read", "except java,dotnet q close"}}
	for sdk, want := range map[string][]string{"dotnet": {"a connect", "q read"}, "go": {"a connect", "q close"}} {
		if got := s.forSDK(sdk).steps; !slices.Equal(got, want) {
			t.Errorf("%s runs %q, want %q", sdk, got, want)
		}
	}
}

func TestCheck(t *testing.T) {
	got := line.Parse("n=5 list=1,2,3")
	for want, ok := range map[string]bool{
		"n=5": true, "n=6": false, "n<=5": true, "n<=4": false, "n>=5": true, "n>=6": false,
		"list=1..3": true, "list=1..2": false, "list~=2": true, "list~=4": false,
		"n=*": true, "error=*": false, "error=?": true, "absent<=1": false, "absent=": false,
	} {
		if err := check(got, line.Parse(want)); (err == nil) != ok {
			t.Errorf("%s: %v", want, err)
		}
	}
}
