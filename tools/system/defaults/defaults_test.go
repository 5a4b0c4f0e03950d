package defaults

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var (
	seed     = flag.Uint64("seed", 1, "the seed of the sample")
	allPlays = flag.Bool("all", false, "make every call as every user, instead of a sample")
)

const (
	// scenesPerSite keeps a broker's partitions within its memory.
	scenesPerSite = 100
	// cutOffPlays is the number of changes in the sample that start at a node that is cut off.
	cutOffPlays = 12
	// cutOffTimeout is short, because a call at that node is allowed to fail.
	cutOffTimeout = 3 * time.Second
)

var brokerCases = slices.Concat(topicChanges, groupChanges, queueChanges, deadLetterChanges, scheduleChanges, accessChanges, brokerChanges)

// A play is one call of a change, by one user, in a scene of its own.
type play struct {
	change
	call    call
	user    string
	preview bool
}

// sample returns the plays of some changes. Each has a play by an administrator, one by a limited user, and a preview if
// it offers one. If everyCall is set, the administrator makes all of its calls.
func sample(random *rand.Rand, changes []change, everyCall bool) (plays []play) {
	for _, c := range changes {
		pick := func() call { return c.calls[random.IntN(len(c.calls))] }
		byAdmin, previewed := pick(), pick()
		limited := map[string]call{limitedUsers[random.IntN(len(limitedUsers))]: pick()}
		if c.risky {
			limited[manager] = pick()
		}
		for _, call := range c.calls {
			if *allPlays || everyCall || call == byAdmin {
				plays = append(plays, play{change: c, call: call, user: admin})
			}
			for _, user := range limitedUsers {
				if *allPlays || call == limited[user] {
					plays = append(plays, play{change: c, call: call, user: user})
				}
			}
			if preview, ok := call.preview(); ok && (*allPlays || call == previewed) {
				plays = append(plays, play{change: c, call: preview, user: admin, preview: true})
			}
		}
	}
	return plays
}

// together runs subtests at the same time. Unlike t.Parallel, it doesn't limit them to the number of CPUs.
func together[T any](t *testing.T, items []T, name func(T) string, run func(t *testing.T, i int, item T)) {
	var group sync.WaitGroup
	for i, item := range items {
		group.Go(func() {
			t.Run(strings.NewReplacer("/", "|", `"`, "").Replace(name(item)), func(t *testing.T) { run(t, i, item) })
		})
	}
	group.Wait()
}

func (p play) name() string { return fmt.Sprint(p.user, " ", p.call) }

// prepare builds the fixtures of a play, and lets their messages get older than the shortest retention.
func (p play) prepare(t *testing.T, site *site, number int) *scene {
	s := newScene(t, site, fmt.Sprintf("s%d-", number))
	site.step(func() { s.expand(p.call + " " + p.done.read + " " + call(p.done.want)) })
	if p.risky {
		site.awaitCleanup(t)
	}
	return s
}

// act makes the call, and checks its result.
func (p play) act(s *scene, by caller) result {
	r := s.send(by, p.call)
	s.t.Logf("%s: %.600s", s.expand(p.call), r.output)
	if p.user != admin && revealsMessage(r.output) {
		s.t.Errorf("LEAKED: the output has a message")
	}
	if r.ok && !p.preview && p.done.read != "" {
		s.judgeEffect(p.done)
	}
	return r
}

// judge continues the scene's traffic, and checks what is left of its messages and who can read them.
func (p play) judge(s *scene, mayHaveRun bool) {
	s.site.step(func() {
		for _, t := range s.topics {
			if t.kind == kindOrdered {
				s.produceForEachKey(t)
			} else if p.flood && mayHaveRun {
				s.flood(t)
			}
		}
	})
	if p.risky {
		s.site.awaitCleanup(s.t)
	}
	s.site.step(func() {
		if p.flood { // a full topic would reject the requeue of its dead jobs
			s.must(`Admin.AlterTopic %q, {"Unset": ["retention.bytes"]}`, s.topics[0].name)
		}
		if mayHaveRun && !p.preview {
			s.judgeLosses(p.deletes)
		} else {
			s.judgeLosses(nil)
		}
		if !p.reveals || p.user != admin {
			s.judgeLeaks(p.user)
		}
	})
}

// flood sends 3 MiB to a topic, or as much as it accepts. Finished jobs may make room for that.
func (s *scene) flood(t *topic) {
	t.messages = slices.DeleteFunc(t.messages, func(m message) bool { return m.state == finished })
	producer, err := s.site.clients[admin].NewProducer(pulsemq.ProducerDeliveryTimeout(3 * time.Second))
	processtest.Must(s.t, err)
	defer producer.Close(s.t.Context())
	for range 24 {
		err := s.tryProduce(producer, t, unread, pulsemq.Message{Value: make([]byte, 128<<10)})
		if errors.Is(err, pulsemq.ErrStorageFull) || errors.Is(err, pulsemq.ErrDeliveryTimeout) {
			return
		}
		processtest.Must(s.t, err)
	}
}

// run plays a scene on a healthy site. The lock is held during the call.
func (p play) run(t *testing.T, site *site, number int, lock sync.Locker) {
	s := p.prepare(t, site, number)
	var r result
	site.step(func() {
		lock.Lock()
		defer lock.Unlock()
		r = p.act(s, s.as(p.user))
	})
	p.judge(s, r.ok)
	if r.ok || p.user != admin || p.refusal != "" {
		return
	}
	if !p.risky {
		t.Fatalf("an administrator's call failed")
	}
	p.call = p.call.confirmed()
	site.step(func() {
		if !p.act(s, s.as(admin)).ok {
			t.Errorf("the call failed even with a confirmation")
		}
	})
}

func runOnBrokers(t *testing.T, plays []play) {
	for chunk := range slices.Chunk(plays, scenesPerSite) {
		site := startBroker(t)
		together(t, chunk, play.name, func(t *testing.T, i int, p play) { p.run(t, site, i, new(sync.Mutex)) })
		site.stop(t)
	}
}

func newRandom() *rand.Rand { return rand.New(rand.NewPCG(*seed, 0)) }

func TestChanges(t *testing.T) { runOnBrokers(t, sample(newRandom(), brokerCases, true)) }

func TestSettings(t *testing.T) { runOnBrokers(t, sample(newRandom(), settingChanges(), false)) }

func TestClusterChanges(t *testing.T) {
	site, _ := startCluster(t)
	var oneAtATime sync.Mutex
	played := 0
	for _, changes := range [][]change{clusterChanges, balancingChanges} {
		plays := sample(newRandom(), changes, true)
		together(t, plays, play.name, func(t *testing.T, i int, p play) { p.run(t, site, played+i, &oneAtATime) })
		played += len(plays)
	}
}

// atCutOffNode returns a caller whose only seed is the last node.
func (s *scene) atCutOffNode(user string) caller {
	node := s.site.nodes[len(s.site.nodes)-1]
	client := processtest.Connect(s.t, node.Clients, pulsemq.ClientUser(user, password), pulsemq.ClientRequestTimeout(cutOffTimeout))
	return caller{user, node, client, cutOffTimeout}
}

// A call that fails there may still have run. The fixtures are built first, so that the node knows them.
func TestChangesAtACutOffNode(t *testing.T) {
	site, cutOff := startCluster(t)
	random := newRandom()
	plays := sample(random, slices.Concat(topicChanges, groupChanges, queueChanges, deadLetterChanges, accessChanges, settingChanges()), false)
	random.Shuffle(len(plays), func(i, j int) { plays[i], plays[j] = plays[j], plays[i] })
	plays = plays[:cutOffPlays]
	var built sync.WaitGroup
	built.Add(len(plays))
	isolate := sync.OnceFunc(func() {
		built.Wait()
		site.isolate(t, cutOff)
	})
	// The plays wait for each other, so they have one name, and -run selects all or none.
	together(t, plays, func(play) string { return "play" }, func(t *testing.T, i int, p play) {
		s := func() *scene {
			defer built.Done()
			return p.prepare(t, site, i)
		}()
		isolate()
		p.act(s, s.atCutOffNode(p.user))
		p.judge(s, true)
	})
}
