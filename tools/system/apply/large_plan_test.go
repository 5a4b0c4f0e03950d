package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// numbered returns a section of a file whose entries are named n0, n1 and so on.
func numbered(name string, entries int, entry string) string {
	var text strings.Builder
	text.WriteString(name + ":\n")
	for i := range entries {
		fmt.Fprintf(&text, "  n%d: %s\n", i, entry)
	}
	return text.String()
}

// startWithUser starts a broker with an administrator, applies a file that defines user:ci, and signs in as that user.
func startWithUser(t *testing.T, text string) (admin, user processtest.CLI) {
	s := startSite(t, nil)
	must(s.admin.CreateUser(s.ctx, "root", password, "role:admin"))
	admin = processtest.Pulsectl(t, s.socket())
	admin.Run("apply -f " + writeFile(t, text))
	s.setPasswords()
	return admin, s.Ctl.With("--user", "ci", "--secret-file", writeFile(t, password))
}

func TestAPlanThatIsTooLargeCreatesItsTopicsFirst(t *testing.T) {
	ctl := processtest.Pulsectl(t, adminSocket(processtest.Start(t)))
	var groups []string
	for i := range 8 {
		groups = append(groups, fmt.Sprintf("%0120d", i))
	}
	topics := "topics:\n"
	for i := range 1100 {
		topics += fmt.Sprintf("  t%d: {partitions: 1, config: {queue.groups: %q}}\n", i, strings.Join(groups, ","))
	}
	denies := func(count int) string {
		text := "access:\n  User:app:\n    acls:\n"
		for i := range count {
			text += fmt.Sprintf("      - {effect: deny, operation: read, resource: group, name: g%0700d}\n", i)
		}
		return text
	}
	ctl.Expect("apply -f "+writeFile(t, topics+denies(1500)), "1 the limit for one atomic change")
	ctl.Run("topic create stored")
	ctl.Run("produce stored", "message\n")
	ctl.Expect("apply -f "+writeFile(t, topics+"  stored: {config: {message.ttl.ms: 1h}}\n"), "1 topic stored can lose data")
	ctl.Expect("topic describe t0", "1 t0")
	file := writeFile(t, topics+denies(1100))
	ctl.Run("apply -f " + file)
	ctl.Run("diff -f " + file)
}

func TestAPlanWithTooManyItemsCreatesItsTopicsFirst(t *testing.T) {
	ctl := processtest.Pulsectl(t, adminSocket(processtest.Start(t)))
	topics := numbered("topics", 1001, "{partitions: 1}")
	ctl.Expect("apply -f "+writeFile(t, topics+numbered("groups", 5001, "{config: {max.rate: 5}}")), "1 5001 changes of topics and groups")
	ctl.Expect("topic describe n0", "1 n0")
	file := writeFile(t, topics+numbered("groups", 1, "{config: {max.rate: 5}}"))
	ctl.Run("apply -f " + file)
	ctl.Run("diff -f " + file)
}

func TestTheLaterStepsOfALargePlanAreJudgedByAllAccessChanges(t *testing.T) {
	access := func(more string) string {
		return "access: {user:ci: {grants: [secure on cluster, manage on topic:*, consume on topic:*" + more + "]}}\n"
	}
	admin, user := startWithUser(t, access(", join on group:*"))
	// Halving this plan would separate the first access change from the group starts.
	objects := numbered("topics", 1001, "{partitions: 1}") + numbered("groups", 1002, "{topics: [n0]}")
	user.Expect("apply -f "+writeFile(t, objects+access("")), "1 (?s)would take the join permission.*nothing was changed")
	admin.Expect("topic describe n0", "1 n0")
	if got := user.Try("diff -f " + writeFile(t, objects+access(", join on group:n*"))); got.Code != 3 || strings.Contains(got.Stderr, "permission") {
		t.Errorf("diff exited with %d and printed %.300q, want 3 and no denial for a permission that is replaced", got.Code, got.Stderr)
	}
}

func TestALargePlanReportsTheBrokersProblemsWithTheirLines(t *testing.T) {
	ctl := processtest.Pulsectl(t, adminSocket(processtest.Start(t)))
	file := writeFile(t, numbered("topics", 1000, "{partitions: 1}")+"  z: {replicas: 3}\n")
	for _, verb := range []string{"diff", "apply"} {
		ctl.Expect(verb+" -f "+file, `1 (?s)cluster.yaml:1002: topic "z" cannot have 3 replicas.*nothing was changed`)
	}
	ctl.Expect("topic describe n0", "1 n0")
}

func TestTheStepsOfALargePlanCanShareANewDeadLetterTopic(t *testing.T) {
	ctl := processtest.Pulsectl(t, adminSocket(processtest.Start(t)))
	ctl.Run("apply -f " + writeFile(t, "topics: {old: {}, orders: {config: {dead.letter.topic: old}}}\n"))
	const entry = "{partitions: 1, config: {dead.letter.topic: dead}}"
	file := writeFile(t, numbered("topics", 1001, entry)+"  dead: {}\n  orders: {config: {dead.letter.topic: dead}}\n")
	ctl.Run("apply --prune --allow-data-loss -f " + file)
	ctl.Run("diff --prune -f " + file)
}

func TestALargePlanIsRecomputedIfAnotherClientCreatesOneOfItsTopics(t *testing.T) {
	n, file := processtest.Start(t), writeFile(t, numbered("topics", 1001, "{partitions: 1}"))
	output := beforeFirstCommit(t, n, "topic create n999 --partitions 1 --config segment.ms=2h").Run("apply -f " + file)
	if !strings.Contains(output, "topic n999: unset segment.ms") {
		t.Error("apply did not reset the setting of the other client's topic")
	}
	processtest.Pulsectl(t, adminSocket(n)).Run("diff -f " + file)
}

func TestALargePlanIsValidatedForAReadOnlyUser(t *testing.T) {
	_, user := startWithUser(t, `access:
  user:ci: {roles: [viewer]}
  User:ci:
    acls:
      - {effect: allow, operation: describe, resource: cluster, name: kafka-cluster}
      - {effect: allow, operation: describe_configs, resource: cluster, name: kafka-cluster}
`)
	text := "topics: {z: {replicas: 3}}\n" + numbered("groups", 1500, "{config: {max.rate: 5}}")
	user.Expect("diff -f "+writeFile(t, text), `1 cluster.yaml:1: topic "z" cannot have 3 replicas`)
}
