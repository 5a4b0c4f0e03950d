package main

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// checkSeeds finds out whether this node could bootstrap a second cluster. Other nodes know it by the advertised
// address. Host names are resolved in the background, so that a slow name server doesn't delay startup.
func (b *broker) checkSeeds(advertised string) {
	c := &b.config.Cluster
	if !c.BootstrapIfEmpty {
		return
	}
	seeds := slices.DeleteFunc(c.SeedList(), func(seed string) bool { return seed == advertised || seed == c.Listen })
	if len(seeds) == 0 {
		b.noteSeedless()
		return
	}
	go func() {
		own := slices.Concat(resolveAddress(advertised), listeningAddresses(c.Listen))
		if !slices.ContainsFunc(seeds, func(seed string) bool { return !isAlias(resolveAddress(seed), own) }) {
			b.noteSeedless()
		}
	}()
}

func (b *broker) noteSeedless() {
	if b.seedless.Store(true); b.seedsIncomplete() {
		b.log.Warn("cluster.seeds lists no other node, so this node could bootstrap a second cluster if it lost its disk")
	}
}

// seedsIncomplete reports whether the cluster has other nodes, and this node would bootstrap one without them
// if it lost its disk.
func (b *broker) seedsIncomplete() bool {
	return b.seedless.Load() && len(b.members.Load().Brokers()) > 1
}

// isAlias reports whether a seed can lead to this node. A name that all nodes share can, and is no protection.
func isAlias(seed, own []netip.AddrPort) bool {
	return slices.ContainsFunc(seed, func(a netip.AddrPort) bool { return slices.Contains(own, a) })
}

// resolveAddress returns the addresses of a HOST:PORT, or none if the lookup fails. An empty host is 0.0.0.0.
func resolveAddress(address string) (all []netip.AddrPort) {
	host, service, _ := net.SplitHostPort(address)
	port, err := net.LookupPort("tcp", service)
	if err != nil {
		return nil
	}
	ips := []netip.Addr{netip.IPv4Unspecified()}
	if host != "" {
		ips, _ = net.DefaultResolver.LookupNetIP(context.Background(), "ip", host)
	}
	for _, ip := range ips {
		all = append(all, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	return all
}

// listeningAddresses returns the addresses at which a listener accepts connections.
func listeningAddresses(listen string) []netip.AddrPort {
	all := resolveAddress(listen)
	if len(all) == 0 || !all[0].Addr().IsUnspecified() {
		return all
	}
	interfaces, _ := net.InterfaceAddrs()
	for _, i := range interfaces {
		if prefix, err := netip.ParsePrefix(i.String()); err == nil {
			all = append(all, netip.AddrPortFrom(prefix.Addr(), all[0].Port()))
		}
	}
	return all
}
