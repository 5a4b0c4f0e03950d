package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Each node's container has the programs of the last release and of this build.
const (
	releasedPrograms = "/released"
	currentPrograms  = "/current"
)

// A cluster has one container for each node. Its maps are indexed by node ID.
type cluster struct {
	box       *sandbox
	mounts    []string
	programs  map[int]string
	addresses map[int]string
	free      []string // unused addresses, in the order in which they were freed
	state     state    // as of the last awaitHealth
}

type state struct {
	level  core.Level
	roles  map[role]int
	epochs int // the sum of the leader epochs, which rises whenever a leader changes
}

func nodeName(node int) string { return fmt.Sprint(prefix, "node-", node) }

// endpoints returns a comma-separated list of every node's name with the given port.
func endpoints(port int) string {
	var list []string
	for node := 1; node <= nodes; node++ {
		list = append(list, fmt.Sprint(nodeName(node), ":", port))
	}
	return strings.Join(list, ",")
}

// startCluster starts the nodes on the last release, and creates the topic.
func startCluster(ctx context.Context, box *sandbox) (*cluster, error) {
	released, err := lastRelease()
	if err != nil {
		return nil, err
	}
	current, err := process.Programs()
	if err != nil {
		return nil, err
	}
	c := &cluster{box: box, programs: map[int]string{}, addresses: map[int]string{},
		mounts: []string{readOnly(released, releasedPrograms), readOnly(current, currentPrograms)}}
	for host := 20; host < 128; host++ {
		c.free = append(c.free, fmt.Sprint(*subnet, ".", host))
	}
	for node := 1; node <= nodes; node++ {
		c.programs[node], c.addresses[node] = releasedPrograms, fmt.Sprint(*subnet, ".", 10+node)
		box.volumes = append(box.volumes, nodeName(node))
		if err := c.start(ctx, node); err != nil {
			return nil, err
		}
	}
	if _, err := pulsectl(ctx, "cluster", "health", "--exit-when-healthy"); err != nil {
		return nil, err
	}
	_, err = pulsectl(ctx, "topic", "create", topic, "--partitions", fmt.Sprint(partitions))
	return c, err
}

// lastRelease returns a directory with the programs of the newest release.
func lastRelease() (string, error) {
	list, err := os.ReadFile("tools/release/upgrade/releases.txt")
	if err != nil {
		return "", fmt.Errorf("%w: run this program in the repository's root directory", err)
	}
	lines := strings.Split(strings.TrimSpace(string(list)), "\n")
	commit, _, _ := strings.Cut(lines[len(lines)-1], " ")
	return process.Release(commit)
}

func (c *cluster) start(ctx context.Context, node int) error {
	name := nodeName(node)
	command := []string{c.programs[node] + "/pulsemq"}
	for _, setting := range []string{
		fmt.Sprint("broker.node-id=", node), "cluster.seeds=" + endpoints(9091), "network.host=0.0.0.0",
		"network.advertised-host=" + name, "security.login=none", "storage.data-dir=/data", "memory.limit=512MiB",
	} {
		command = append(command, "--set", setting)
	}
	options := append([]string{"--ip", c.addresses[node], "--volume", name + ":/data"}, c.mounts...)
	if err := c.box.create(ctx, name, options, command); err != nil {
		return err
	}
	_, err := docker(ctx, "start", name)
	return err
}

// replace starts a stopped node in a new container, with the same volume.
func (c *cluster) replace(ctx context.Context, node int) error {
	if err := c.box.remove(ctx, nodeName(node)); err != nil {
		return err
	}
	return c.start(ctx, node)
}

// changeAddress selects the address of a node's next container. An upgraded node takes the address that was freed
// last, so a client's cached DNS entry can lead to the wrong node. Release 0.6 can't report that to the client, so
// the other nodes take the address that has been free the longest.
func (c *cluster) changeAddress(node int) {
	i := 0
	if c.programs[node] == currentPrograms {
		i = len(c.free) - 1
	}
	address := c.free[i]
	c.free = append(slices.Delete(c.free, i, i+1), c.addresses[node])
	c.addresses[node] = address
}

func (c *cluster) finalize(ctx context.Context) error {
	if _, err := pulsectl(ctx, "upgrade", "finalize", "--execute"); err != nil {
		return err
	}
	before := c.state.level
	if err := c.awaitHealth(ctx); err != nil {
		return err
	}
	if c.state.level != core.LevelNewest {
		return fmt.Errorf("the feature level is %d, want %d", c.state.level, core.LevelNewest)
	}
	fmt.Printf("level %d to %d, ", before, c.state.level)
	return nil
}

// awaitHealth waits until all nodes are up and in sync, and then updates c.state.
func (c *cluster) awaitHealth(ctx context.Context) error {
	reports, err := query[struct {
		Controller int
		Level      core.Level
	}](ctx, "cluster", "health", "--exit-when-healthy")
	if err != nil {
		return err
	}
	list, err := query[struct {
		Topic             string
		Partition, Leader int
		Epoch             int `json:"leader_epoch"`
	}](ctx, "cluster", "partitions", topic, core.GroupsTopic)
	if err != nil {
		return err
	}
	health := reports[len(reports)-1]
	c.state = state{level: health.Level, roles: map[role]int{controller: health.Controller}}
	for node := 1; node <= nodes; node++ {
		c.state.roles[numbered(node)] = node
	}
	for _, p := range list {
		c.state.epochs += p.Epoch
		if p.Topic == topic {
			c.state.roles[leader(p.Partition)] = p.Leader
			continue
		}
		for _, group := range []string{consumer, shareConsumer} {
			if p.Partition == int(proto.PartitionForKey([]byte(group), core.GroupsPartitions)) {
				c.state.roles[coordinator(group)] = p.Leader
			}
		}
	}
	return nil
}

// pulsectl runs a command in the first node's container, so it can be used only between faults.
func pulsectl(ctx context.Context, arguments ...string) (string, error) {
	command := []string{"exec", nodeName(1), currentPrograms + "/pulsectl", "--brokers", endpoints(9090)}
	return docker(ctx, append(command, arguments...)...)
}

// query returns the JSON objects that a pulsectl command prints. It fails if there are none.
func query[T any](ctx context.Context, arguments ...string) ([]T, error) {
	out, err := pulsectl(ctx, append(arguments, "--output=json")...)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(out, "\n")
	objects := make([]T, len(lines))
	for i, line := range lines {
		if err := json.Unmarshal([]byte(line), &objects[i]); err != nil {
			return nil, fmt.Errorf("pulsectl %s printed %q: %w", strings.Join(arguments, " "), line, err)
		}
	}
	return objects, nil
}
