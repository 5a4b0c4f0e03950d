package apply

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests apply numbered revisions of a file. Each object in a revision has its number, so a mixture is easy to see.

const (
	revisionTopics = 6
	// revisionMarks counts those topics, one that only this revision has, a group, a grant and a deny.
	revisionMarks = revisionTopics + 4
)

// revision writes a file, and returns the command that applies it.
func revision(t *testing.T, number int) string {
	text := fmt.Sprintf(`access:
  role:app: {grants: ["consume on topic:revision-%[1]d"]}
  Role:app: {acls: [{effect: deny, operation: write, resource: topic, name: revision-%[1]d}]}
groups:
  billing: {config: {max.rate: %[1]d}}
topics:
  revision-%[1]d: {partitions: 2}
`, number)
	for i := range revisionTopics {
		text += fmt.Sprintf("  shared-%d: {partitions: 1, config: {queue.backoff.jitter.percent: %d}}\n", i, number)
	}
	return "apply --prune --allow-data-loss -f " + writeFile(t, text)
}

func writeFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "cluster.yaml")
	check(os.WriteFile(name, []byte(text), 0o600))
	return name
}

func adminSocket(n *processtest.Node) string { return "unix:" + filepath.Join(n.Data, "admin.sock") }

// marksOf returns the number of the revision that each of a cluster's objects belongs to.
func marksOf(t *testing.T, a *pulsemq.Admin) (marks []string, err error) {
	ctx := processtest.Context(t)
	topics, err := a.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		if number, ok := strings.CutPrefix(topic.Name, "revision-"); ok {
			marks = append(marks, number)
		} else if strings.HasPrefix(topic.Name, "shared-") {
			d, err := a.DescribeTopic(ctx, topic.Name)
			if err != nil {
				return nil, err
			}
			for _, c := range d.Config {
				if c.Key == "queue.backoff.jitter.percent" {
					marks = append(marks, c.Value)
				}
			}
		}
	}
	settings, err := a.QueueConfig(ctx, "billing")
	if err != nil {
		return nil, err
	}
	for _, c := range settings {
		if c.Key == "max.rate" {
			marks = append(marks, c.Value)
		}
	}
	policy, err := a.DescribeAccessWithACLs(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range slices.DeleteFunc(policy.Principals, func(p pulsemq.Principal) bool { return access.BuiltIn(p.Name) }) {
		for _, grant := range p.Grants {
			marks = append(marks, strings.TrimPrefix(grant.Name, "revision-"))
		}
	}
	for _, acl := range policy.ACLs {
		marks = append(marks, strings.TrimPrefix(acl.Name, "revision-"))
	}
	return marks, nil
}

// wantRevision requires a node to have exactly one of the revisions, and returns it. A change that was in flight can
// take effect during the reads, so it reads until they agree. A mixture that the cluster has stored never goes away.
func wantRevision(t *testing.T, n *processtest.Node, allowed ...int) (found int) {
	t.Helper()
	client := processtest.Connect(t, adminSocket(n))
	defer client.Close()
	processtest.Eventually(t, func() error {
		marks, err := marksOf(t, client.Admin())
		for _, found = range allowed {
			if slices.Equal(marks, slices.Repeat([]string{fmt.Sprint(found)}, revisionMarks)) {
				return nil
			}
		}
		return processtest.Want(false, "the objects have the revisions %v (error: %v), want one of %v throughout", marks, err, allowed)
	})
	return found
}

// onEachKindOfSite runs a test on a single broker and on a cluster. Both have revision 1.
func onEachKindOfSite(t *testing.T, test func(t *testing.T, nodes []*processtest.Node)) {
	for name, start := range map[string]func(t *testing.T) []*processtest.Node{
		"broker":  func(t *testing.T) []*processtest.Node { return []*processtest.Node{processtest.Start(t)} },
		"cluster": func(t *testing.T) []*processtest.Node { return processtest.StartCluster(t, 3).Nodes },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := start(t)
			processtest.Pulsectl(t, adminSocket(nodes[0])).Run(revision(t, 1))
			test(t, nodes)
		})
	}
}

func TestAKilledApplyLeavesTheOldRevisionOrTheNew(t *testing.T) {
	onEachKindOfSite(t, func(t *testing.T, nodes []*processtest.Node) {
		random, possible := rand.New(rand.NewPCG(*firstSeed, 0)), []int{1}
		for number := 2; number < 8; number++ {
			node, sent := nodes[random.IntN(len(nodes))], make(chan struct{})
			signal := sync.OnceFunc(func() { close(sent) })
			apply := relay(t, node, func(r *request, forward func()) {
				if forward(); r.commits() {
					signal()
				}
			}).Command(strings.Fields(revision(t, number))...)
			var output strings.Builder
			apply.Stdout, apply.Stderr = &output, &output
			check(apply.Start())
			exited := make(chan error, 1)
			go func() { exited <- apply.Wait() }()
			select {
			case <-sent:
			case <-processtest.Context(t).Done():
				t.Errorf("revision %d was never committed", number)
			}
			time.Sleep(time.Duration(random.Int64N(1<<random.IntN(16))) * time.Microsecond) // any moment is valid
			if number%3 != 0 {
				node.Crash()
			}
			_ = apply.Process.Kill() // it may have ended
			if possible = append(possible, number); <-exited == nil {
				possible = []int{number}
			}
			if number%3 != 0 {
				node.Start()
			}
			found := wantRevision(t, node, possible...)
			possible = possible[slices.Index(possible, found):] // a later one may still be in flight
			t.Logf("after killing the apply of revision %d, the cluster has %d:\n%s", number, found, &output)
		}
	})
}

func TestCompetingFilesNeverMix(t *testing.T) {
	onEachKindOfSite(t, func(t *testing.T, nodes []*processtest.Node) {
		rival, rivalCommand, commits := processtest.Pulsectl(t, adminSocket(nodes[len(nodes)-1])), revision(t, 2), 0
		var mu sync.Mutex
		output := relay(t, nodes[0], func(r *request, forward func()) {
			mu.Lock()
			defer mu.Unlock()
			if r.commits() {
				if commits++; commits == 1 {
					if result := rival.Try(rivalCommand); result.Code != 0 {
						t.Errorf("the rival failed: %v", result)
					}
				}
			}
			forward()
		}).Run(revision(t, 3))
		if !strings.Contains(output, "topic revision-2: delete") || strings.Contains(output, "revision-1") {
			t.Errorf("apply printed the following, want only a plan that starts from revision 2:\n%s", output)
		}
		wantRevision(t, nodes[0], 3)
	})
}

// beforeFirstCommit returns a pulsectl that is overtaken by another command just before it makes its changes.
func beforeFirstCommit(t *testing.T, n *processtest.Node, command string) processtest.CLI {
	other := processtest.Pulsectl(t, adminSocket(n))
	edit := sync.OnceFunc(func() {
		if result := other.Try(command); result.Code != 0 {
			t.Errorf("%s failed: %v", command, result)
		}
	})
	return relay(t, n, func(r *request, forward func()) {
		if r.commits() {
			edit()
		}
		forward()
	})
}

func TestAConcurrentEditIsNeverOverlooked(t *testing.T) {
	const before = "topics: {orders: {}, audit: {}}\naccess: {role:jail: {}, token:ci: {roles: [jail]}}\n"
	const after = "topics: {orders: {config: {segment.ms: 1h}}, audit: {}, new: {}}\naccess: {role:jail: {}, token:ci: {}}\n"
	for edit, want := range map[string]string{
		"topic alter orders --config segment.ms=2h":         `^0 .*segment.ms=1h \(was 2h\)`,
		"topic create new --config segment.ms=2h":           `^0 .*topic new: unset segment.ms`,
		"topic alter audit --config segment.ms=2h":          `^3 .*topic audit was changed by another client meanwhile`,
		"access acl create deny Role:jail read topic audit": `^3 .*token:ci keeps role:jail, because that role has a deny`,
	} {
		t.Run(edit, func(t *testing.T) {
			n := processtest.Start(t)
			processtest.Pulsectl(t, adminSocket(n)).Run("apply -f " + writeFile(t, before))
			if got := beforeFirstCommit(t, n, edit).Try("apply -f " + writeFile(t, after)); !regexp.MustCompile("(?s)" + want).MatchString(got.String()) {
				t.Errorf("apply returned %v, want %s", got, want)
			}
		})
	}
}

func TestOnlyApplyNeedsABrokerThatJudgesFiles(t *testing.T) {
	const unknownCommand = 126
	n, file := processtest.Start(t), writeFile(t, "topics: {orders: {}}\n")
	old := relay(t, n, func(r *request, forward func()) {
		if r.Command == proto.CommandApplyChanges {
			r.Command = unknownCommand
		}
		forward()
	})
	old.Expect("apply -f "+file, "1 upgrade all nodes, and then run pulsectl upgrade finalize")
	old.Expect("diff -f "+file, "3 (?s)topic orders: create.*the changes were not checked")
	old.Run("export")
}
