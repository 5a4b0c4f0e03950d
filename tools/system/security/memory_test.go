package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// residentPeak returns the most memory that the broker has had, in MiB.
func (s *fixture) residentPeak() int {
	status := must(os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID())))
	return must(strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(status)[1]))) >> 10
}

// One user who may use one topic sends expensive requests to all three ports at once.
func TestSystemOneUserStaysWithinTheMemoryLimit(t *testing.T) {
	if _, err := os.Stat("/proc/self/status"); err != nil {
		t.Skip("it needs /proc")
	}
	const limitMiB, loadTime = 128, 15 * time.Second // memory levels off after about 8 seconds
	s := prepare(t).start(fmt.Sprintf("memory.limit=%dMiB", limitMiB), "kafka.port=0",
		"security.admin-port=protected")
	must(s.ops.Admin().CreateTopic(s.ctx, pulsemq.TopicSpec{Name: "t", Partitions: 1}))
	must(s.ops.Admin().CreateTopic(s.ctx, pulsemq.TopicSpec{Name: "t-wide", Partitions: 2000}))
	s.user("app", "produce on topic:t*", "consume on topic:t*", "manage on topic:t*")
	bystander := s.user("bystander", "consume on topic:t*")
	var links []*link.Link
	var conns []*tls.Conn
	for range 24 {
		links = append(links, s.dial(s.tls(), sasl.Secret("app", constant(secret))))
		conns = append(conns, s.dialKafka("app"), s.dialKafka("app"))
	}
	producer := must(s.client(pulsemq.ClientUser("app", secret)).NewProducer(
		pulsemq.ProducerCompression(pulsemq.CompressionZstd)))
	zeros := &pulsemq.Message{Topic: "t", Value: make([]byte, 60_000)}
	must(producer.Send(s.ctx, zeros))

	// load sends a request from n clients, once the load begins. It first checks that the request is
	// served, because under the load the broker may reject it every time.
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	var clients []func(context.Context) bool
	load := func(name string, n int, request func(context.Context) bool) {
		processtest.Eventually(t, func() bool {
			once, end := context.WithCancel(ctx)
			defer end()
			return request(once)
		})
		clients = append(clients, slices.Repeat([]func(context.Context) bool{request}, n)...)
	}

	// The client port: requests with many items, and messages that expand when they are read.
	offsets := &proto.ListOffsetsRequest{Items: make([]proto.ListOffsetsItem, 10_000)}
	few := &proto.ListOffsetsRequest{Items: offsets.Items[:100]}
	for i, l := range links {
		context.AfterFunc(ctx, func() { l.Close() })
		name, request := "large native lists", offsets
		if i%4 == 0 {
			name, request = "small native lists", few
		}
		load(name, 1, func(context.Context) bool { return l.Call(ctx, request, new(proto.ListOffsetsResponse)) == nil })
	}
	load("produce", 1, func(context.Context) bool {
		for range 30 {
			_ = producer.SendAsync(ctx, zeros, func(pulsemq.Result, error) {})
		}
		_, err := producer.Send(ctx, zeros)
		return err == nil
	})

	// The Kafka port: requests with many items, and listings whose responses are never read.
	groups := &kmsg.DescribeGroupsRequest{}
	for i := range 15_000 {
		groups.Groups = append(groups.Groups, strconv.Itoa(i))
	}
	var requests [3][]byte
	for i, m := range []kmsg.Request{groups, &kmsg.DescribeLogDirsRequest{Version: 1}, &kmsg.MetadataRequest{Version: 4}} {
		requests[i] = kmsg.NewRequestFormatter().AppendRequest(nil, m, 1)
	}
	for i, conn := range conns {
		context.AfterFunc(ctx, func() { conn.NetConn().Close() })
		clients = append(clients, func(context.Context) bool {
			_, err := conn.Write(requests[i%len(requests)])
			return err == nil
		})
	}

	// The admin port: idle connections, tails that are never read, searches, large and dense bodies,
	// and changes with large responses.
	transport := &http.Transport{TLSClientConfig: s.tls(), MaxIdleConnsPerHost: 64}
	defer transport.CloseIdleConnections()
	call := func(name string, n int, method, path, body string, status int) func(context.Context) bool {
		request := func(ctx context.Context) bool {
			r := must(http.NewRequestWithContext(ctx, method,
				"https://"+s.Admin+"/api/v1/topics/"+path, strings.NewReader(body)))
			r.SetBasicAuth("app", secret)
			r.Header.Set("Content-Type", "application/json")
			response, err := transport.RoundTrip(r)
			if err != nil {
				return false
			}
			if path != "t/tail" { // the context closes a tail
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
			return response.StatusCode == status
		}
		load(name, n, request)
		return request
	}
	call("tail", 6, "GET", "t/tail", "", http.StatusOK)
	call("search", 6, "GET", "t/messages?limit=1000&filter=absent", "", http.StatusOK)
	call("bodies", 4, "POST", "t/messages", `{"messages":[{}`+strings.Repeat(",{}", 45_000)+"]}",
		http.StatusUnprocessableEntity)
	largestBody := call("bodies", 4, "POST", "t/messages", `{"messages":[{"unknown":"`+strings.Repeat("x", 4_000_000)+`"}]}`,
		http.StatusUnprocessableEntity)
	call("changes", 2, "POST", "t-wide/trim", `{"before":"end"}`, http.StatusOK)

	before := s.residentPeak()
	var running sync.WaitGroup
	for _, request := range clients {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				request(ctx)
			}
		})
	}
	for range 200 {
		running.Go(func() {
			if idle, err := (&tls.Dialer{Config: s.tls()}).DialContext(ctx, "tcp", s.Admin); err == nil {
				_, _ = io.WriteString(idle, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
				context.AfterFunc(ctx, func() { idle.Close() })
			}
		})
	}
	loaded := time.After(loadTime)
	time.Sleep(loadTime / 2)
	processtest.Eventually(t, func() error {
		request := &proto.ListOffsetsRequest{Items: offsets.Items[:2000]}
		return bystander.Call(ctx, request, new(proto.ListOffsetsResponse))
	}, proto.CodeOverloaded)
	<-loaded
	cancel()
	running.Wait()

	// The largest body needs most of the pool, so it shows that the load's memory has been returned.
	processtest.Eventually(t, func() bool { return largestBody(s.ctx) })
	must(s.ops.Admin().Brokers(s.ctx))
	peak := s.residentPeak()
	if t.Logf("%d MiB were resident before the load, and %d MiB at the peak", before, peak); peak > limitMiB {
		t.Errorf("the peak exceeds memory.limit of %d MiB", limitMiB)
	}
}
