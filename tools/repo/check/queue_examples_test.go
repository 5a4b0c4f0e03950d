package check

import (
	"regexp"
	"strings"
	"testing"
)

// Any README's producer must feed any other's worker. So the examples under "Work queues" all use the
// topic and group emails, and the JSON {"to":"anna"}. Each SDK's own tests run them.
func TestTheQueueExamplesWorkWithEachOther(t *testing.T) {
	var (
		setup   = regexp.MustCompile(`(?i)create_?(queue|topic)`)
		worker  = regexp.MustCompile(`(?i)queue_?consumer\(.*|Worker\(client, .*`)
		queue   = regexp.MustCompile(`^\w+\((client, )?"emails"[^"]*"emails"`)
		send    = regexp.MustCompile(`(?i)\.send(async)?\(.*".*`)
		payload = regexp.MustCompile(`(?i)(\bto"?[:=] ?|(new|Email)\()"anna"`)
	)
	for sdk, shape := range map[string]string{
		"go":     "type Email struct {\\s+To string `json:\"to\"`\\s+}",
		"java":   `record Email\(String to\)`,
		"dotnet": `record Email\((\[.*\] )?string To\)`,
		"rust":   `struct Email {\s+to: String,?\s+}`,
		"python": `{"to": "anna"}`,
		"node":   `{ to: "anna" }`,
	} {
		_, section, _ := strings.Cut(read(t, "clients/"+sdk+"/README.md"), "\n## Work queues\n")
		section, _, _ = strings.Cut(strings.ReplaceAll(section, "'", `"`), "\n## ")
		var code string
		for i, part := range strings.Split(section, "```") {
			if i%2 == 1 {
				code += part
			}
		}
		if !regexp.MustCompile(shape).MatchString(section) || !setup.MatchString(code) || !worker.MatchString(code) {
			t.Errorf("%s: the section must create a queue, run a worker, and have a job that matches %s", sdk, shape)
		}
		for _, call := range setup.FindAllStringSubmatch(code, -1) {
			if !strings.EqualFold(call[1], "queue") {
				t.Errorf("%s: %s fails if another example has run first; create a queue instead", sdk, call[0])
			}
		}
		for _, call := range worker.FindAllString(code, -1) {
			if !queue.MatchString(call) {
				t.Errorf("%s: the group and topic must be emails: %s", sdk, call)
			}
		}
		for _, call := range send.FindAllString(code, -1) {
			if !payload.MatchString(call) {
				t.Errorf(`%s: the job must be {"to":"anna"}: %s`, sdk, call)
			}
		}
	}
}
