package main

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// cluster returns the broker's cluster configuration, or nil for a standalone broker.
func (b *broker) cluster() (*loop.Cluster, error) {
	c := b.config
	if !c.Cluster.Enabled() {
		return nil, nil
	}
	clients, err := advertisedAddress(c.Network.AdvertisedHost, strconv.Itoa(c.Network.AdvertisedPort))
	nodes := c.Cluster.Advertised
	if err == nil && nodes == "" {
		_, port, _ := net.SplitHostPort(c.Cluster.Listen)
		nodes, err = advertisedAddress("", port)
	}
	if err != nil {
		return nil, err
	}
	kafka, err := b.bindKafka()
	if err != nil {
		return nil, err
	}
	named, err := advertiseNamedListeners(c)
	if err != nil {
		return nil, err
	}
	listeners := slices.Concat([]core.Listener{{Name: core.ListenerClients, Address: clients},
		{Name: core.ListenerNodes, Address: nodes}}, kafka, named)
	slices.SortFunc(listeners, func(a, b core.Listener) int { return cmp.Compare(a.Name, b.Name) })
	return &loop.Cluster{
		Listeners:  listeners,
		Connect:    func(n *loop.Node, between *mail.Nodes) error { return b.connect(n, between, nodes) },
		Disconnect: func() { _ = b.nodes.Stop() }, Probes: &b.probes,
	}, nil
}

// connect starts communicating with other nodes, which know this one by the given address.
func (b *broker) connect(n *loop.Node, between *mail.Nodes, address string) error {
	b.members = &between.Members
	seeds := b.config.Cluster.SeedList()
	members := b.members.Load()
	recordConflict, err := soloBootstrap{Address: address, ClusterName: b.config.Cluster.Name}.watch(b.dir.FS(),
		len(seeds) <= 1 && members.ClusterID() == "")
	if err != nil {
		return err
	}
	b.nodes, err = peer.ConnectNodes(peer.NodesOptions{
		Node: b.config.Broker.NodeID, DirectoryID: n.DirectoryID, Start: n.Starts,
		History: n.History, ClusterName: b.config.Cluster.Name,
		Listen: b.config.Cluster.Listen, Seeds: seeds, Mail: between, OnSecondCluster: recordConflict,
		Timing: b.config.Cluster.FailureTiming(),
		Clock:  b.clock, Log: b.log, TLS: b.security.certificates.nodes, CPUs: b.layout.links,
	})
	return err
}
