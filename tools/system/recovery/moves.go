package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// The brokers are built to keep moving their partitions between shards (shard/shuffle.go). This file checks that they do.

// moveMessage is what a broker logs after a move, along with the topic's name.
const moveMessage = `moved a partition to another shard`

// moves returns how often the broker's nodes have moved a partition of a topic, or of any topic if that is "".
func (n *broker) moves(topic string) (count int) {
	for _, node := range n.Nodes {
		log, _ := os.ReadFile(node.Log) // a node that never started has none
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte(moveMessage)) && (topic == "" || bytes.Contains(line, []byte(`"topic":"`+topic+`"`))) {
				count++
			}
		}
	}
	return count
}

// awaitMove waits until a broker that can move partitions has done so.
func (b *batch) awaitMove(n *broker) {
	if !n.shuffles.Load() {
		return
	}
	err := process.Poll(b.ctx, patience, func() error {
		return process.Want(n.moves("") > 0, "the %s has moved no partition between shards", n.name)
	})
	if err != nil {
		fail("no move", "%v", err)
	}
}

// moveWaitMax is how long a transaction stays open for a move. A shard moves one partition at a time, so it can
// take several seconds to reach the right one if many histories share the broker.
const moveWaitMax = 10 * time.Second

// lingerForMove gives the main topic time to move while a transaction is open there.
func (a *application) lingerForMove() {
	if !a.broker.shuffles.Load() {
		return
	}
	before := a.broker.moves(a.name)
	err := process.Poll(a.ctx, moveWaitMax, func() error {
		return process.Want(a.broker.moves(a.name) > before, "the topic has not moved")
	})
	if err == nil {
		a.movesInTransaction++
	}
}

// changeShards sets the number of shards that nodes have after their next start.
func changeShards(nodes []*process.Node, count int) {
	for _, node := range nodes {
		i := slices.IndexFunc(node.Arguments, func(argument string) bool { return strings.HasPrefix(argument, "broker.shards=") })
		node.Arguments[i] = fmt.Sprint("broker.shards=", count)
	}
}

// checkMoves requires that the main topic has moved with every feature and action, and during a transaction on both
// kinds of broker. Only the covering histories have them all.
func checkMoves(results []*application) error {
	missing, inTransaction := partNames(), map[bool]int{}
	for _, a := range results {
		inTransaction[a.has("cluster")] += a.movesInTransaction
		if a.moves > 0 {
			missing = slices.DeleteFunc(missing, func(name string) bool { return a.has(name) || slices.Contains(a.played, name) })
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("no topic has moved between shards in a history with %s", strings.Join(missing, ", "))
	}
	if inTransaction[false] == 0 || inTransaction[true] == 0 {
		return errors.New("want a move during an open transaction both on a standalone broker and in a cluster")
	}
	return nil
}
