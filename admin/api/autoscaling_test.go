package api

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The test reads the URL and the field that the manual's KEDA recipe names.
func TestTheAutoscalingRecipeCountsUnfinishedJobs(t *testing.T) {
	recipe := regexp.MustCompile(`url: \S+/api/v1(/groups/(\w+))\s+valueLocation: (\S+)`).
		FindStringSubmatch(string(must(os.ReadFile("../../docs/queues/autoscaling.md"))))
	path, group, location := recipe[1], recipe[2], recipe[3]
	u := newUser(t)
	expectValue := func(want float64, when string) {
		t.Helper()
		value := decode[any](u, "GET "+path)
		for field := range strings.SplitSeq(location, ".") {
			object, _ := value.(map[string]any)
			value = object[field]
		}
		if value != want {
			t.Errorf("%s: %s is %v, want %v", when, location, value, want)
		}
	}
	u.expect("GET "+path, "404")
	u.expect(`POST /queues {"name":"t","partitions":1,"group":"`+group+`"}`, "201")
	expectValue(0, "the queue is empty")
	u.produce("t", "a", "b", "c")
	expectValue(3, "no worker has ever run")
	jobs := u.lease(group, "t", 2)
	expectValue(3, "two jobs are in flight")
	u.expect(settling(group, jobs[0], "nack"), "204")
	u.expect(settling(group, jobs[1], "ack"), "204")
	expectValue(2, "one job is done, and one will be retried")
}
