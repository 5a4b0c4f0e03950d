package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/process"
)

// What scripts have for a cluster of real processes:
//
//	nodes found COUNT         start so many, which are each other's seeds; the first has the data
//	                          folder of the script's broker. Sets PULSECTL_BROKERS to all
//	nodes found COUNT but-last  the last answers as a seed, and joins only at its next start
//	nodes found COUNT remote  they use the script's directory "bucket" as remote.url
//	nodes start ID [FLAG...]  start one again, or the next one; with ! it has to fail, and stderr
//	                          is its log
//	nodes stop|kill|wipe ID   SIGTERM, SIGKILL, remove its data folder
//	nodes force ID            start it with cluster.force-controller at the epoch that it logs
//	nodes producer ID         take a producer id there, which has to be above the last one taken
//	nodes late ID             send it a drain with an old metadata epoch, which it has to reject
//	nodes get ID STATUS PATH [TEXT]  ask its admin port until it responds with the status and the
//	                          text; stdout is the body
//	soon [-exit=N] PATTERN ARG...  run pulsectl until its output matches; that run has to exit with N
//	again PATTERN N ARG...    run pulsectl again while stderr matches, which shows that the cluster
//	                          was not in the state that the step needs; it has to exit with N

// soonWait is generous: the machine may be busy with other things.
const soonWait = 90 * time.Second

func cmdNodes(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value(brokerKey{}).(*scriptBroker)
	number, err := strconv.Atoi(args[1])
	ts.Check(err)
	if args[0] == "found" {
		settings := process.Small
		if slices.Contains(args, "remote") {
			settings = slices.Concat(settings, []string{"--set", "remote.url=" + ts.MkAbs("bucket")})
		}
		b.cluster, err = process.NewCluster(b.program, ts.MkAbs("."), number, settings...)
		ts.Check(err)
		ts.Defer(b.cluster.Destroy)
		b.cluster.Nodes[0].Data = b.data
		joining := b.cluster.Nodes
		if slices.Contains(args, "but-last") {
			launchWithoutSeeds(ts, b.cluster, joining[number-1])
			joining = joining[:number-1]
		}
		ts.Check(b.cluster.Start(joining...))
	} else if number > len(b.cluster.Nodes) {
		_, err = b.cluster.Add()
		ts.Check(err)
	}
	ts.Setenv(brokersEnv, b.cluster.Brokers())
	switch n := b.cluster.Nodes[number-1]; args[0] {
	case "found":
	case "start":
		n.Arguments = append(n.Arguments, args[2:]...)
		if err := b.cluster.Start(n); neg != (err != nil) {
			ts.Fatalf("start node %d: %v", number, err)
		} else if neg {
			_, _ = ts.Stderr().Write([]byte(n.Said()))
		}
	case "force":
		epoch := loggedEpoch(ts, b.cluster, n)
		n.Arguments = append(n.Arguments, "--set", "cluster.force-controller="+epoch)
		ts.Check(b.cluster.Start(n))
	case "stop":
		ts.Check(n.Terminate())
	case "kill":
		n.Destroy()
	case "producer":
		l, err := link.Dial(context.Background(), n.Clients, "test")
		ts.Check(err)
		defer l.Close()
		var given proto.InitProducerResponse
		ts.Check(l.Call(context.Background(), &proto.InitProducerRequest{}, &given))
		if given.ProducerID < b.producerNext {
			ts.Fatalf("producer id %d comes after %d", given.ProducerID, b.producerNext-1)
		}
		b.producerNext = given.ProducerID + 1
	case "late":
		l, err := link.Dial(context.Background(), n.Clients, "test")
		ts.Check(err)
		defer l.Close()
		err = l.Call(context.Background(), &proto.AlterClusterRequest{Action: proto.ClusterActionDrain,
			NodeID: uint32(number), MetadataEpoch: 1}, &proto.AlterClusterResponse{})
		if code, _ := proto.CodeOf(err); code != proto.CodeStaleEpoch {
			ts.Fatalf("a late drain returns %v, want STALE_EPOCH", err)
		}
	case "get":
		awaitPage(ts, "http://"+n.Admin+args[3], args[2], strings.Join(args[4:], " "))
	case "wipe":
		ts.Check(os.RemoveAll(n.Data))
	default:
		ts.Fatalf("usage: nodes found|start|stop|kill|wipe NUMBER")
	}
}

func awaitPage(ts *testscript.TestScript, url, status, text string) {
	var body []byte
	for deadline := time.Now().Add(soonWait); time.Now().Before(deadline); time.Sleep(lookEvery) {
		response, err := http.Get(url)
		ts.Check(err)
		body, err = io.ReadAll(response.Body)
		ts.Check(errors.Join(err, response.Body.Close()))
		if strconv.Itoa(response.StatusCode) == status && strings.Contains(string(body), text) {
			_, _ = ts.Stdout().Write(body)
			return
		}
	}
	ts.Fatalf("%s does not respond with %s and %q: %s", url, status, text, body)
}

// loggedEpoch runs a node until it has told the epoch of its metadata.
func loggedEpoch(ts *testscript.TestScript, c *process.Cluster, n *process.Node) string {
	ts.Check(os.Remove(n.Log))
	ts.Check(c.Launch(n))
	defer n.Destroy()
	pattern := regexp.MustCompile(`metadata_epoch\D+(\d+)\D`)
	for deadline := time.Now().Add(soonWait); time.Now().Before(deadline); time.Sleep(lookEvery) {
		if found := pattern.FindStringSubmatch(n.Said()); found != nil {
			return found[1]
		}
	}
	ts.Fatalf("no epoch is logged:\n%s", n.Said())
	return ""
}

// launchWithoutSeeds starts a node whose only seed does not answer.
func launchWithoutSeeds(ts *testscript.TestScript, c *process.Cluster, n *process.Node) {
	unused, err := process.FreeAddress()
	ts.Check(err)
	arguments := n.Arguments
	n.Arguments = append(n.Arguments, "--set", "cluster.seeds="+unused)
	ts.Check(c.Launch(n))
	n.Arguments = arguments
}

func cmdSoon(ts *testscript.TestScript, _ bool, args []string) {
	want, checked := strings.CutPrefix(args[0], "-exit=")
	if checked {
		args = args[1:]
	}
	pattern := regexp.MustCompile("(?m)" + args[0])
	code := runUntil(ts, args[1:], "no match for "+args[0], func() bool {
		return pattern.MatchString(ts.ReadFile("stdout"))
	})
	if checked && code != want {
		ts.Fatalf("exits with %s, wants %s", code, want)
	}
}

func cmdAgain(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[0])
	code := runUntil(ts, args[2:], "stderr still matches "+args[0], func() bool {
		return !pattern.MatchString(ts.ReadFile("stderr"))
	})
	if code != args[1] {
		ts.Fatalf("exits with %s, wants %s", code, args[1])
	}
}

// runUntil runs pulsectl until done returns true, and returns the last exit code.
func runUntil(ts *testscript.TestScript, args []string, failure string, done func() bool) string {
	for deadline := time.Now().Add(soonWait); time.Now().Before(deadline); time.Sleep(lookEvery) {
		if code := exitCode(ts, "pulsectl", args...); done() {
			return code
		}
	}
	if c := ts.Value(brokerKey{}).(*scriptBroker).cluster; c != nil {
		ts.Logf("%s", c.Said())
	}
	ts.Fatalf("%s", failure)
	return ""
}
