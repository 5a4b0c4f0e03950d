package main

import (
	"context"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// What scripts have for a cluster of real processes:
//
//	nodes found COUNT         start so many, which are each other's seeds; the first has the data
//	                          directory of the script's broker. Sets PULSECTL_BROKERS to all
//	nodes found COUNT but-last  the last responses as a seed, and joins only at its next start
//	nodes found COUNT KEY=VALUE...  all nodes have these settings
//	nodes start ID [FLAG...]  start one again, or the next one; with ! it has to fail, and stderr
//	                          is its log
//	nodes stop|kill|wipe ID   SIGTERM, SIGKILL, remove its data directory
//	nodes force ID            start it with cluster.force-controller at the epoch that it logs
//	nodes producer ID         take a producer id there, which has to be above the last one taken
//	nodes late ID             send it a drain with an old metadata epoch, which it has to reject
//	nodes down ID             wait until all other nodes have noticed that it is down
//	nodes logged ID TEXT      wait until it has logged the text; stderr is its log
//	nodes get ID PATH WANT [MEANWHILE...]  poll its admin port (see process.Await); stdout is the body

func cmdNodes(ts *testscript.TestScript, neg bool, args []string) {
	f := fixtureOf(ts)
	number, err := strconv.Atoi(args[1])
	ts.Check(err)
	if args[0] == "found" {
		f.found(ts, number, args[2:])
	} else if number > len(f.cluster.Nodes) {
		f.cluster.Add()
	}
	ts.Setenv(brokersEnv, f.cluster.Brokers())
	switch n := f.cluster.Nodes[number-1]; args[0] {
	case "found":
	case "start":
		n.Arguments = append(n.Arguments, args[2:]...)
		if err := n.TryStart(); neg != (err != nil) {
			ts.Fatalf("start node %d: %v", number, err)
		} else if neg {
			_, _ = io.WriteString(ts.Stderr(), n.Logged())
		}
	case "force":
		ts.Check(f.cluster.Launch(n.Node))
		epoch := regexp.MustCompile(`metadata_epoch\D+(\d+)\D`)
		processtest.Eventually(f.t, func() bool { return epoch.MatchString(n.Logged()) })
		n.Crash()
		n.Set("cluster.force-controller=" + epoch.FindStringSubmatch(n.Logged())[1])
		n.Start()
	case "stop":
		ts.Check(n.Terminate())
	case "kill":
		n.Destroy()
	case "down":
		f.cluster.AwaitDown(n)
	case "logged":
		n.AwaitLog(args[2])
		_, _ = io.WriteString(ts.Stderr(), n.Logged())
	case "producer":
		l, err := link.Dial(context.Background(), n.Clients, "test")
		ts.Check(err)
		defer l.Close()
		var given proto.InitProducerResponse
		ts.Check(l.Call(context.Background(), &proto.InitProducerRequest{}, &given))
		if given.ProducerID < f.producerNext {
			ts.Fatalf("producer id %d comes after %d", given.ProducerID, f.producerNext-1)
		}
		f.producerNext = given.ProducerID + 1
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
		_, _ = io.WriteString(ts.Stdout(), n.API().Await("GET "+args[2], args[3], args[4:]...))
	case "wipe":
		ts.Check(os.RemoveAll(n.Data))
	default:
		ts.Fatalf("usage: nodes found|start|stop|kill|wipe NUMBER")
	}
}

func (f *scriptFixture) found(ts *testscript.TestScript, count int, settings []string) {
	butLast := slices.Equal(settings, []string{"but-last"})
	if butLast {
		settings = nil
	}
	f.cluster = processtest.NewCluster(f.t, count, settings...)
	ts.Defer(f.cluster.Destroy) // before the script's directory is removed
	joining := f.cluster.Nodes
	joining[0].Data = ts.MkAbs("data")
	if butLast { // its only seed doesn't respond
		unused, err := process.FreeAddress()
		ts.Check(err)
		last, arguments := joining[count-1], joining[count-1].Arguments
		last.Set("cluster.seeds=" + unused)
		ts.Check(f.cluster.Launch(last.Node))
		last.Arguments, joining = arguments, joining[:count-1]
	}
	f.cluster.Start(joining...)
}
