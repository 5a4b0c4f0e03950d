package pulsemq

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// These tests hold the client to docs/protocol/behaviour.md, which all clients follow: each code of
// its tables is met once.

// behaviorPage reads the page's tables: rows of cells by what the first column is called.
func behaviorPage(t *testing.T) map[string][][][]string {
	t.Helper()
	page, err := os.ReadFile("../../docs/protocol/behaviour.md")
	if err != nil {
		t.Fatal(err)
	}
	tables := map[string][][][]string{}
	name := ""
	for line := range strings.Lines(string(page)) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "|") {
			name = ""
			continue
		}
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case name == "":
			name = cells[0]
			tables[name] = append(tables[name], nil)
		case !strings.HasPrefix(cells[0], "--"):
			last := len(tables[name]) - 1
			tables[name][last] = append(tables[name][last], cells)
		}
	}
	return tables
}

// rejections are the codes of one of the page's tables, by what a client does with them.
func rejections(t *testing.T, position int, actions ...string) map[string][]proto.Code {
	t.Helper()
	tables := behaviorPage(t)["action"]
	if len(tables) != 7 {
		t.Fatalf("the page has %d tables of codes", len(tables))
	}
	found := map[string][]proto.Code{}
	for _, row := range tables[position] {
		for _, name := range strings.Split(row[1], ", ") {
			code, ok := codeNamed(name)
			if !ok {
				t.Fatalf("the page has a code %q", name)
			}
			found[row[0]] = append(found[row[0]], code)
		}
		if !slices.Contains(actions, row[0]) {
			t.Errorf("the page says %q, and no test knows what that is", row[0])
		}
	}
	if len(found) != len(actions) {
		t.Errorf("the page has %d of the actions %q", len(found), actions)
	}
	return found
}

func codeNamed(name string) (proto.Code, bool) {
	for _, info := range proto.Codes() {
		if info.Name == name {
			return info.Code, true
		}
	}
	return 0, false
}

// reject has the first requests of a command refused, one with each code.
func reject(c *fakebroker.Cluster, command proto.Command, rejections ...*proto.Error) {
	var met atomic.Int32
	c.SetFault(func(r proto.Message) fakebroker.Fault {
		if r.Command() == command {
			if n := int(met.Add(1)); n <= len(rejections) {
				return fakebroker.Fault{Reject: rejections[n-1]}
			}
		}
		return fakebroker.Fault{}
	})
}

func TestBehaviorProduce(t *testing.T) {
	table := rejections(t, 0, "retry", "retry, maybe stored", "look up the topic", "retry 3 times",
		"split the batch", "fail invalid records", "renumber", "renumber if not stored", "succeed",
		"fail and get a new ID", "fail")
	for action, codes := range table {
		for _, code := range codes {
			t.Run(fmt.Sprintf("%s: %v", action, code), func(t *testing.T) {
				c := fake(t, 1)
				c.Create("t", 1)
				p := producer(t, connect(t, c))
				defer p.Close(within(t))
				send := func(rejections ...proto.Code) (Result, int, error) {
					var list []*proto.Error
					for _, code := range rejections {
						list = append(list, &proto.Error{Code: code})
					}
					reject(c, proto.CommandProduce, list...)
					before := c.Requests(proto.CommandProduce)
					r, err := p.Send(within(t), &Message{Topic: "t", Key: []byte("k")})
					return r, c.Requests(proto.CommandProduce) - before, err
				}
				r, sent, err := send(code)
				ids := c.Requests(proto.CommandInitProducer)
				switch action {
				case "retry", "retry, maybe stored":
					if err != nil || sent != 2 || ids != 1 {
						t.Fatalf("%v after %d requests", err, sent)
					}
					// A broker that has forgotten the producer shows what it thinks of the batch.
					_, _, err = send(code, ErrUnknownProducer)
					if unsure := errors.Is(err, ErrUnknownProducer); unsure != (action != "retry") {
						t.Errorf("it takes it for stored, perhaps: %v", err)
					}
				case "retry 3 times":
					if err != nil || sent != 2 {
						t.Errorf("once: %v after %d requests", err, sent)
					}
					if _, sent, err = send(code, code, code, code); !errors.Is(err, code) ||
						sent != 4 {
						t.Errorf("always: %v after %d requests", err, sent)
					}
				case "renumber", "renumber if not stored":
					if err != nil || sent != 2 || ids != 2 {
						t.Errorf("%v after %d requests and %d producer ids", err, sent, ids)
					}
				case "succeed":
					if err != nil || sent != 1 || !r.Duplicate || r.Offset != OffsetUnknown {
						t.Errorf("%+v, %v after %d requests", r, err, sent)
					}
				default: // a single record that is to blame, or a topic that is the same, fails
					if !errors.Is(err, code) || sent != 1 {
						t.Errorf("%v after %d requests", err, sent)
					}
					_, _, err = send()
					if ids = c.Requests(proto.CommandInitProducer); err != nil ||
						action == "fail and get a new ID" && ids != 2 {
						t.Errorf("the next one: %v with %d producer ids", err, ids)
					}
				}
			})
		}
	}
}

func TestBehaviorRead(t *testing.T) {
	table := rejections(t, 1, "retry", "look up the topic", "reset", "rewind", "stop or skip",
		"report and resume", "stop")
	for mode, command := range map[ConsumerModeKind]proto.Command{
		ConsumerPull: proto.CommandFetch, ConsumerPush: proto.CommandSubscribe} {
		for action, codes := range table {
			for _, code := range codes {
				t.Run(fmt.Sprintf("%v %s: %v", command, action, code), func(t *testing.T) {
					c := fake(t, 1)
					client := connect(t, c)
					queued(t, c, client, "t", 1, 1)
					k := consumer(t, client, ConsumerMode(mode))
					defer k.Close()
					reject(c, command, &proto.Error{Code: code,
						Offsets:    &proto.OffsetRange{Latest: 1},
						Truncation: &proto.Truncation{EndOffset: 1},
						Damage:     &proto.DamagedRange{NextOffset: 1}})
					if err := k.AssignPartition(within(t), "t", 0, StartOffset(0)); err != nil {
						t.Fatal(err)
					}
					records, err := k.Poll(within(t))
					var about *PartitionError
					switch action {
					case "retry", "look up the topic", "rewind":
						if err != nil || len(records) != 1 {
							t.Errorf("%v, %v", records, err)
						}
					default:
						if !errors.As(err, &about) || !about.Stopped || !errors.Is(err, code) ||
							about.Temporary() != (action == "report and resume") {
							t.Errorf("%v, %v", records, err)
						}
					}
				})
			}
		}
	}
}

func TestBehaviorGroup(t *testing.T) {
	client := connect(t, fake(t, 1))
	g := &GroupConsumer{client: client, reader: consumer(t, client)}
	g.membership = newMembership(t.Context(), client, "g", g)
	g.membership.hasJoined = true
	for action, codes := range rejections(t, 2, "retry", "rejoin", "report and resume", "stop") {
		for _, code := range codes {
			g.interruption = nil
			is := "retry"
			switch {
			case memberOver(code):
				is = "rejoin"
			case !g.membership.survives(code):
				is = "stop"
			case g.interruption != nil:
				is = "report and resume"
			}
			if is != action {
				t.Errorf("member, %v: %s, the page says %s", code, is, action)
			}
		}
	}
	for action, codes := range rejections(t, 3, "retry", "look up the topic", "succeed",
		"skip the partition", "report and resume", "stop") {
		for _, code := range codes {
			g.reported, g.fatal = nil, nil
			resumes := action == "report and resume"
			owned, again := g.taken(taking{key: partKey{"t", 0}, retry: new(startRetry)}, &proto.Error{Code: code})
			if owned != (action == "succeed") ||
				again != (action == "retry" || action == "look up the topic" || resumes) ||
				len(g.reported) > 0 != (action == "stop" || resumes) || g.fatal != nil != (action == "stop") {
				t.Errorf("take over, %v: owned %v, again %v, told %v; the page says %s", code,
					owned,
					again, g.reported, action)
			}
		}
	}
	for action, codes := range rejections(t, 4, "retry", "look up the topic", "succeed or fail",
		"give up the partition", "fail") {
		for _, code := range codes {
			rejection := &proto.Error{Code: code, Offsets: &proto.OffsetRange{Earliest: 5, Latest: 9}}
			if done := trimmed(rejection, 4) &&
				!trimmed(rejection, 10); done != (action == "succeed or fail") {
				t.Errorf("commit, %v: it counts as done: %v; the page says %s", code, done, action)
			}
			if lost := errors.Is(rejection, ErrStaleEpoch); lost != (action == "give up the partition") {
				t.Errorf("commit, %v: the page says %s", code, action)
			}
		}
	}
}

func TestBehaviorQueue(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 100)
	q := queueConsumer(t, client, QueueOnDemand())
	for action, codes := range rejections(t, 5, "retry", "refresh and retry", "set the start offset",
		"report and resume", "stop") {
		for _, code := range codes {
			q.mu.Lock()
			p := &queuePart{consumer: q, start: -1, partitionBase: partitionBase{topic: "no"}}
			q.parts[p.key()] = p
			p.onRejected(&proto.Error{Code: code, Offsets: &proto.OffsetRange{Earliest: 7}})
			again := p.failures == 1 && !p.stopped
			if again != (action == "retry" || action == "refresh and retry") ||
				p.start >= 0 != (action == "set the start offset") ||
				p.stopped != (action == "stop") || q.fatal != nil != p.stopped ||
				p.interruption.active() != (action == "report and resume") ||
				len(q.reported) > 0 != (p.stopped || p.interruption.active()) {
				t.Errorf("lease, %v: again %v, from %d, stopped %v; the page says %s", code, again,
					p.start, p.stopped, action)
			}
			delete(q.parts, p.key())
			q.reported, q.fatal = nil, nil
			q.mu.Unlock()
		}
	}
	q = queueConsumer(t, client) // the first one has ended
	for action, codes := range rejections(t, 6, "retry", "follow the leader", "send individually",
		"fail") {
		for _, code := range codes {
			m, err := q.Poll(within(t))
			if err != nil {
				t.Fatal(err)
			}
			reject(c, proto.CommandSettle, &proto.Error{Code: code})
			if err = m.Ack().Wait(within(t)); (err == nil) != (action == "retry" ||
				action == "follow the leader") ||
				err != nil && !errors.Is(err, code) { // one alone is the one to blame
				t.Errorf("settle, %v: %v; the page says %s", code, err, action)
			}
		}
	}
}

// The page's defaults are this client's.
func TestBehaviorDefaults(t *testing.T) {
	client, p, k := clientConfigDefault(), producerConfigDefault(), consumerConfigDefault()
	g, q := groupConfigDefault(), queueConfigDefault()
	is := map[string]any{
		"connect timeout": client.dialTimeout, "request timeout": client.requestTimeout,
		"keepalive":         client.keepalive,
		"reconnect backoff": []time.Duration{client.reconnectMin, client.reconnectMax},
		"retry backoff":     []time.Duration{p.retryMin, p.retryMax},
		"group backoff":     []time.Duration{groupRetry.Min, groupRetry.Max},
		"resume backoff":    []time.Duration{resumeBackoff.Min, resumeBackoff.Max},
		"metadata age":      client.metadataAge, "linger": p.linger,
		"batch bytes": size(p.batchBytes), "batch records": p.batchRecords,
		"compression": p.compression, "idempotence": map[bool]string{true: "on"}[p.idempotent],
		"batches in flight": p.inFlight, "producer buffer": size(p.bufferBytes),
		"producer messages": p.bufferMessages, "delivery timeout": p.deliveryTimeout,
		"fetch bytes": size(k.fetchBytes), "fetch wait": k.fetchWait, "fetches": k.fetchConcurrency,
		"consumer buffer": size(k.bufferBytes),
		"reset":           map[ConsumerResetPolicy]string{ConsumerResetError: "stop"}[k.reset],
		"session timeout": g.session, "rebalance timeout": g.rebalance, "poll interval": g.maxPoll,
		"commit interval": g.commit, "start": map[bool]string{true: "earliest"}[g.start == StartEarliest()],
		"concurrency": g.concurrency, "handle timeout": q.handleMax,
	}
	rows := behaviorPage(t)["setting"][1]
	for _, row := range rows {
		value, ok := is[row[0]]
		if text := shown(value); !ok || text != row[1] {
			t.Errorf("%s is %s here, and %s on the page", row[0], text, row[1])
		}
	}
	if len(rows) != len(is) {
		t.Errorf("the page has %d defaults, %d are known here", len(rows), len(is))
	}
}

// size is a number of bytes.
type size int

// shown is a value as the page writes it.
func shown(v any) string {
	switch v := v.(type) {
	case []time.Duration:
		return shown(v[0]) + " to " + shown(v[1])
	case time.Duration:
		text := v.String()
		for _, zero := range []string{"m0s", "h0m"} {
			if strings.HasSuffix(text, zero) {
				text = strings.TrimSuffix(text, zero[1:])
			}
		}
		return text
	case size:
		if v%(1<<20) == 0 {
			return fmt.Sprintf("%dMiB", v>>20)
		}
		return fmt.Sprintf("%dKiB", v>>10)
	}
	return fmt.Sprint(v)
}
