package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestFromEachReleaseAndBack(t *testing.T) {
	eachRelease(t, func(t *testing.T, old, current release) {
		t.Run("directory", func(t *testing.T) { thereAndBack(t, old, current) })
		if old.level >= core.LevelTiering {
			t.Run("bucket", func(t *testing.T) { openAndRestoreBucket(t, old, current) })
		}
		if old.level == core.LevelJobs-1 {
			t.Run("replay", func(t *testing.T) { replayThroughAnUpgrade(t, old, current) })
		}
	})
}

// fixture is one data directory and address, whichever release serves them.
type fixture struct {
	*testing.T
	*processtest.Node
}

// with makes a release serve the next start.
func (s *fixture) with(r release) *processtest.Node {
	r.install(s.Node.Node)
	return s.Node
}

// install makes the release serve a node's next start, without the test settings that it doesn't know.
func (r release) install(n *process.Node) {
	n.Program, n.WithoutKafka = r.dir+"/pulsemq", r.level == core.LevelFirst
	if i := slices.Index(n.Arguments, process.ImmediateRetries); i > 0 && r.level < core.LevelOperations {
		n.Arguments = slices.Concat(n.Arguments[:i-1], n.Arguments[i+1:])
	}
}

// ctl runs a release's pulsectl once.
func (s *fixture) ctl(r release, command string, input ...string) string {
	s.Helper()
	return processtest.CLI{T: s.T, Program: r.dir + "/pulsectl", Flags: s.Ctl.Flags}.Run(command, input...)
}

func numbers(from, to int) string {
	var b strings.Builder
	for n := from; n < to; n++ {
		fmt.Fprintln(&b, n)
	}
	return b.String()
}

// produce sends 0, 1, 2 and so on through every restart. stop returns how many.
func (s *fixture) produce() (stop func() int) {
	client := s.Connect()
	producer := must(client.NewProducer(pulsemq.ProducerDeliveryTimeout(5 * time.Minute)))
	var stopped atomic.Bool
	var sending sync.WaitGroup
	sent := 0
	sending.Go(func() {
		for ; !stopped.Load(); sent++ {
			m := pulsemq.Message{Topic: "numbers", Value: []byte(strconv.Itoa(sent))}
			if _, err := producer.Send(s.Context(), &m); err != nil {
				s.Errorf("send %d: %v", sent, err)
				return
			}
			time.Sleep(time.Millisecond) // bounds the load
		}
	})
	s.Cleanup(sending.Wait)
	return func() int { stopped.Store(true); sending.Wait(); return sent }
}

// wantAttributes wants attributes and their keys of topics taken, or rejected.
func (s *fixture) wantAttributes(taken bool) {
	client := s.Connect()
	_, err := client.Admin().AlterTopic(s.Context(), "ids",
		pulsemq.TopicChange{Set: map[string]string{"dedup.window.ms": "1h"}})
	if (err == nil) != taken {
		s.Fatalf("set dedup.window.ms: %v", err)
	}
	producer := must(client.NewProducer(pulsemq.ProducerIdempotence(false)))
	for _, m := range []pulsemq.Message{{TTL: 1}, {ID: "a", Value: []byte("stays")}, {ID: "a"}} {
		m.Topic = "ids"
		_, err := producer.Send(s.Context(), &m)
		if taken && err != nil || !taken && !errors.Is(err, pulsemq.ErrUnsupportedVersion) {
			s.Fatalf("send %+v: %v", m, err)
		}
	}
}

// wantTiering checks whether a topic can be tiered. Until then, the broker must not create a bucket.
func (s *fixture) wantTiering(allowed bool) {
	if _, err := os.Stat(filepath.Join(s.Data, core.RemoteDir)); !errors.Is(err, os.ErrNotExist) {
		s.Fatalf("looking for the bucket of a broker without tiered topics: %v", err)
	}
	client := s.Connect()
	_, err := client.Admin().AlterTopic(s.Context(), "numbers",
		pulsemq.TopicChange{Set: map[string]string{"remote.storage.enable": "true"}})
	if (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "upgrade finalize") {
		s.Fatalf("set remote.storage.enable: %v", err)
	}
}

var errRejected = errors.New("rejected on purpose")

// transact sends two messages in a transaction whose function returns outcome. They are so large that
// the first is written even if the transaction aborts.
func (s *fixture) transact(value string, outcome error) error {
	client := s.Connect()
	return client.Transact(s.Context(), func(tx *pulsemq.Tx) error {
		m := &pulsemq.Message{Topic: "outcomes", Value: fmt.Appendf(nil, "%-200000s", value)}
		return cmp.Or(tx.Send(m), tx.Send(m), outcome)
	}, pulsemq.TxTimeout(time.Minute))
}

// listGrants checks that a grant on transactional IDs doesn't break an earlier release's pulsectl.
func (s *fixture) listGrants(old, current release) {
	root := &fixture{s.T, &processtest.Node{Ctl: processtest.Pulsectl(s.T, "unix:"+s.Data+"/admin.sock")}}
	root.ctl(current, "role create billing")
	root.ctl(current, "grant produce billing-* --on transaction --to role:billing")
	root.ctl(old, "grant produce invoices --to role:billing")
	exported, file := root.ctl(old, "access export"), s.TempDir()+"/access.yaml"
	if !strings.Contains(exported, "topic:invoices") {
		s.Fatalf("the earlier release exports\n%s", exported)
	}
	// Editing the role must keep the grant that the earlier release cannot see.
	must(0, os.WriteFile(file, []byte(strings.ReplaceAll(exported, "invoices", "receipts")), 0o600))
	root.ctl(old, "access apply --prune -f "+file)
	if got := root.ctl(current, "access export"); !strings.Contains(got, "transaction:billing-*") {
		s.Fatalf("the grant on transactional IDs is missing from\n%s", got)
	}
}

func thereAndBack(t *testing.T, old, current release) {
	s, level := &fixture{t, processtest.NewNode(t)}, old.level
	s.with(old).Start()
	s.ctl(old, "topic create numbers --partitions 1")
	s.ctl(current, "upgrade check --with "+current.dir+"/pulsemq")
	s.ctl(old, "topic create ids --partitions 1")
	s.ctl(old, "topic create outcomes --partitions 1")
	if got := s.ctl(current, "transaction list -o json"); got != "" {
		t.Fatalf("the earlier release lists the transactions %s", got)
	}
	if level < core.LevelTransactions {
		if err := s.transact("early", nil); !errors.Is(err, pulsemq.ErrUnknownCommand) {
			t.Fatalf("a transaction on the earlier release: %v", err)
		}
	}
	s.wantAttributes(level >= core.LevelQueues)
	stop := s.produce()

	// Each release follows the other's clean stop and its crash, and serves the other's pulsectl.
	const share = 20
	for round, programs := range []release{old, current, old, current, old, current} {
		other := map[release]release{old: current, current: old}[programs]
		s.ctl(other, fmt.Sprintf("topic create made-%d --config retention.ms=1h", round))
		s.ctl(other, "consume numbers --from end --follow -n 50") // this life has stored some too
		for _, group := range []string{"stream", "jobs --queue"} {
			got := s.ctl(other, fmt.Sprintf("consume numbers -n %d -g %s", share, group))
			if got != numbers(round*share, (round+1)*share) {
				t.Fatalf("round %d: group %s goes on with\n%s", round, group, got)
			}
		}
		if round/2 == 1 {
			s.Crash()
		} else {
			s.Stop()
		}
		s.with(other).Start()
	}
	all := numbers(0, stop())
	if s.ctl(old, "consume numbers") != all ||
		strings.Count(s.ctl(old, "topic list"), "made-") != 6 {
		t.Fatal("the earlier release does not have all that was acknowledged, each once")
	}
	s.Stop()

	s.with(current).Start()
	s.ctl(current, "upgrade check --with "+current.dir+"/pulsemq")
	s.wantAttributes(level >= core.LevelQueues)
	if level < core.LevelTiering {
		if err := s.transact("early", nil); !errors.Is(err, pulsemq.ErrUnsupportedVersion) ||
			!strings.Contains(err.Error(), "upgrade finalize") {
			t.Fatalf("a transaction before the upgrade is final: %v", err)
		}
		s.wantTiering(false)
	}
	s.ctl(current, "upgrade finalize --execute")
	s.wantTiering(true)
	s.wantAttributes(true)
	for _, outcome := range []error{errRejected, nil, errRejected, nil, errRejected} {
		if err := s.transact(fmt.Sprint(outcome == nil), outcome); err != outcome {
			t.Fatalf("a transaction returned %v, want %v", err, outcome)
		}
	}
	s.Stop()
	if level < core.LevelNewest && s.with(old).TryStart() == nil {
		t.Fatal("the earlier release starts on a level that it does not know")
	}
	s.with(current).Start()
	if s.ctl(old, "consume numbers") != all {
		t.Fatal("records are missing after the upgrade is final")
	}
	for _, how := range []string{"", "-g readers -n 4", "-g workers --queue -n 4"} {
		got := strings.ReplaceAll(s.ctl(old, "consume outcomes "+how), " ", "")
		if got != strings.Repeat("true\n", 4) {
			t.Fatalf("consume %s: of committed and aborted messages the earlier client reads %q", how, got)
		}
	}
	if level >= core.LevelQueues { // release 0.1 has neither backups nor users
		s.ctl(old, "backup "+s.Data+".backup outcomes")
		s.ctl(old, "topic delete outcomes")
		s.ctl(current, "restore "+s.Data+".backup")
		if got := strings.ReplaceAll(s.ctl(current, "consume outcomes"), " ", ""); got != strings.Repeat("true\n", 4) {
			t.Fatalf("the earlier release's backup contains %q, want only the committed messages", got)
		}
		s.listGrants(old, current)
	}
	for _, how := range []string{"", "-g late --queue -n 1"} {
		if got := s.ctl(old, "consume ids "+how); got != "stays\n" {
			t.Fatalf("of messages with attributes the earlier client reads %q", got)
		}
	}
}
