package upgrade

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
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

var releases = flag.String("releases", "", "the file that lists the releases to build")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestFromEachReleaseAndBack(t *testing.T) {
	if *releases == "" {
		t.Skip("it needs the repository's history: make upgrade-check")
	}
	current := processtest.Programs(t)
	for line := range strings.Lines(string(must(os.ReadFile(*releases)))) {
		if fields := strings.Fields(line); fields[0] != "#" {
			t.Run(fields[0], func(t *testing.T) {
				thereAndBack(t, build(t, fields[0]), current,
					core.Level(must(strconv.Atoi(fields[1]))))
			})
		}
	}
}

// build returns a folder with the programs of a commit.
func build(t *testing.T, commit string) string {
	folder := t.TempDir()
	const script = `git -C ../.. archive "$1" | tar -x -C "$2" && cd "$2" &&
		go build -o bin/ ./cmd/pulsemq ./cmd/pulsectl`
	if out, err := exec.Command("sh", "-c", script, "sh", commit,
		folder).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return folder + "/bin"
}

// site is one data folder and address, whichever release serves them.
type site struct {
	*testing.T
	folder, address string
	broker          *process.Process
}

func (s *site) start(programs string) (err error) {
	arguments := append([]string{"--data-dir", s.folder + "/data", "--listen", s.address,
		"--admin", "127.0.0.1:0"}, process.Small...)
	if exec.Command(programs+"/pulsemq", "config", "check", "--set",
		"kafka.port=off").Run() == nil {
		arguments = append(arguments, "--set", "kafka.port=off")
	}
	if s.broker, err = process.Start(programs+"/pulsemq", s.folder+"/log",
		arguments...); err == nil {
		s.Cleanup(s.broker.Destroy)
	}
	return err
}

func (s *site) ctl(programs, arguments string) string {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, programs+"/pulsectl",
		append(strings.Fields(arguments), "--brokers", s.address)...)
	cmd.Stderr = s.Output()
	out, err := cmd.Output()
	if err != nil {
		s.Fatalf("%s: %v\n%s\n%s", cmd, err, out, s.broker.Said())
	}
	return string(out)
}

func numbers(from, to int) string {
	var b strings.Builder
	for n := from; n < to; n++ {
		fmt.Fprintln(&b, n)
	}
	return b.String()
}

// produce sends 0, 1, 2 and so on through every restart. stop returns how many.
func (s *site) produce() (stop func() int) {
	client := must(pulsemq.Connect(s.Context(), s.address))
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
	s.Cleanup(func() { sending.Wait(); client.Close() })
	return func() int { stopped.Store(true); sending.Wait(); return sent }
}

// wantAttributes wants attributes and their keys of topics taken, or refused.
func (s *site) wantAttributes(taken bool) {
	client := must(pulsemq.Connect(s.Context(), s.address))
	defer client.Close()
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
func (s *site) wantTiering(allowed bool) {
	if _, err := os.Stat(s.folder + "/data/" + core.RemoteDir); !errors.Is(err, os.ErrNotExist) {
		s.Fatalf("looking for the bucket of a broker without tiered topics: %v", err)
	}
	client := must(pulsemq.Connect(s.Context(), s.address))
	defer client.Close()
	_, err := client.Admin().AlterTopic(s.Context(), "numbers",
		pulsemq.TopicChange{Set: map[string]string{"remote.storage.enable": "true"}})
	if (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "upgrade finalize") {
		s.Fatalf("set remote.storage.enable: %v", err)
	}
}

// transact sends two messages in a transaction whose function returns outcome. They are so large that
// the first is written even if the transaction aborts.
func (s *site) transact(value string, outcome error) error {
	client := must(pulsemq.Connect(s.Context(), s.address))
	defer client.Close()
	return client.Transact(s.Context(), func(tx *pulsemq.Tx) error {
		m := &pulsemq.Message{Topic: "outcomes", Value: fmt.Appendf(nil, "%-200000s", value)}
		return cmp.Or(tx.Send(m), tx.Send(m), outcome)
	}, pulsemq.TxTimeout(time.Minute))
}

// listGrants checks that a grant on transactional IDs doesn't break an earlier release's pulsectl.
func (s *site) listGrants(old, current string) {
	root := &site{T: s.T, address: "unix:" + s.folder + "/data/admin.sock", broker: s.broker}
	root.ctl(current, "role create billing")
	root.ctl(current, "grant produce billing-* --on transaction --to role:billing")
	root.ctl(old, "grant produce invoices --to role:billing")
	exported, file := root.ctl(old, "access export"), s.folder+"/access.yaml"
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

func thereAndBack(t *testing.T, old, current string, level core.Level) {
	s := &site{T: t, folder: t.TempDir(), address: must(process.FreeAddress())}
	must(0, s.start(old))
	s.ctl(old, "topic create numbers --partitions 1")
	s.ctl(current, "upgrade check --with "+current+"/pulsemq")
	s.ctl(old, "topic create ids --partitions 1")
	s.ctl(old, "topic create outcomes --partitions 1")
	if err := s.transact("early", nil); !errors.Is(err, pulsemq.ErrUnknownCommand) {
		t.Fatalf("a transaction on the earlier release: %v", err)
	}
	if got := s.ctl(current, "transaction list -o json"); got != "" {
		t.Fatalf("the earlier release lists the transactions %s", got)
	}
	s.wantAttributes(level >= core.LevelQueues)
	stop := s.produce()

	// Each release follows the other's clean stop and its crash, and serves the other's pulsectl.
	const share = 20
	for round, programs := range []string{old, current, old, current, old, current} {
		other := map[string]string{old: current, current: old}[programs]
		s.ctl(other, fmt.Sprintf("topic create made-%d --config retention.ms=1h", round))
		s.ctl(other, "consume numbers --from end --follow -n 50") // this life has stored some too
		for _, group := range []string{"stream", "jobs --queue"} {
			got := s.ctl(other, fmt.Sprintf("consume numbers -n %d -g %s", share, group))
			if got != numbers(round*share, (round+1)*share) {
				t.Fatalf("round %d: group %s goes on with\n%s", round, group, got)
			}
		}
		if round/2 == 1 {
			must(0, s.broker.Kill())
		} else {
			must(0, s.broker.Terminate())
		}
		must(0, s.start(other))
	}
	all := numbers(0, stop())
	if s.ctl(old, "consume numbers") != all ||
		strings.Count(s.ctl(old, "topic list"), "made-") != 6 {
		t.Fatal("the earlier release does not have all that was acknowledged, each once")
	}
	must(0, s.broker.Terminate())

	must(0, s.start(current))
	s.ctl(current, "upgrade check --with "+current+"/pulsemq")
	s.wantAttributes(level >= core.LevelQueues)
	if err := s.transact("early", nil); !errors.Is(err, pulsemq.ErrUnsupportedVersion) ||
		!strings.Contains(err.Error(), "upgrade finalize") {
		t.Fatalf("a transaction before the upgrade is final: %v", err)
	}
	s.wantTiering(false)
	s.ctl(current, "upgrade finalize --execute")
	s.wantTiering(true)
	s.wantAttributes(true)
	refused := errors.New("refused")
	for _, outcome := range []error{refused, nil, refused, nil, refused} {
		if err := s.transact(fmt.Sprint(outcome == nil), outcome); err != outcome {
			t.Fatalf("a transaction returned %v, want %v", err, outcome)
		}
	}
	must(0, s.broker.Terminate())
	if level < core.LevelNewest && s.start(old) == nil {
		t.Fatal("the earlier release starts on a level that it does not know")
	}
	must(0, s.start(current))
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
		s.ctl(old, "backup "+s.folder+"/copy outcomes")
		s.ctl(old, "topic delete outcomes")
		s.ctl(current, "restore "+s.folder+"/copy")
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
