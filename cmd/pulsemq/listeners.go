package main

import (
	"net"
	"os"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/native"
)

// listeners returns all listeners for clients. The default native listener comes first.
func (b *broker) listeners() []netio.Listener {
	first := native.WithOperator(native.NewListener(b.config, b.memory.plan.Windows, b.log), b.operators.monitor)
	list := append([]netio.Listener{first}, b.kafka...)
	for i := range list {
		list[i].ListenerSecurity = b.security.ListenerSecurity
	}
	for _, c := range b.config.NamedListeners() {
		l := first
		if c.Protocol == core.ProtocolKafka {
			l = b.kafkaListener()
		}
		l.Name, l.Host, l.Port = c.Name, c.Host, c.Port
		l.Settings, l.Flag = "("+c.Setting("host")+", "+c.Setting("port")+")", "--set "+c.Setting("port")+"=PORT"
		l.Advertised = netio.Address{Host: c.AdvertisedHost, Port: c.AdvertisedPort}
		l.ListenerSecurity = netio.ListenerSecurity{
			TLS:             b.security.certificates.named[c.Name],
			TLSLogins:       b.security.Logins.With(c.Login, true),
			PlaintextLogins: b.security.Logins.With(c.Login, b.config.Network.Plaintext || core.HostIsLoopback(c.Host)),
		}
		list = append(list, l)
	}
	return list
}

// advertisedAddress joins a host and a port. An empty host stands for this machine's name.
func advertisedAddress(host, port string) (address string, err error) {
	if host == "" {
		host, err = os.Hostname()
	}
	return net.JoinHostPort(host, port), err
}

// advertiseNamedListeners returns the addresses that other nodes give to the named listeners' clients.
func advertiseNamedListeners(c *core.Config) (list []core.Listener, err error) {
	for _, l := range c.NamedListeners() {
		protocol := core.ListenerClients
		if l.Protocol == core.ProtocolKafka {
			protocol = core.ListenerKafka
		}
		address, err := advertisedAddress(l.AdvertisedHost, strconv.Itoa(l.AdvertisedPort))
		if err != nil {
			return nil, err
		}
		list = append(list, core.Listener{Name: core.NamedListener(protocol, l.Name), Address: address})
	}
	return list, nil
}

// warnOfWildcards logs default listeners that advertise 0.0.0.0 or ::. Unlike for a named listener, this
// is not an error, because earlier releases accept it.
func (b *broker) warnOfWildcards() {
	warn := func(setting, host string) {
		if net.ParseIP(host).IsUnspecified() {
			b.log.Warn("clients on other machines cannot connect to the advertised host; set it to this machine's name or address",
				"setting", setting, "host", host)
		}
	}
	warn("network.advertised-host", b.config.Network.AdvertisedHost)
	warn("kafka.advertised-host", b.config.Kafka.AdvertisedHost)
}

func (b *broker) logNamedListeners() {
	for _, l := range b.config.NamedListeners() {
		b.log.Info("opened a listener", "name", l.Name, "address", net.JoinHostPort(l.Host, strconv.Itoa(l.Port)),
			"advertised_host", l.AdvertisedHost, "advertised_port", l.AdvertisedPort)
		if l.AdvertisedHost == "" {
			b.log.Warn("a listener has no advertised host, so its clients may be told an address that they cannot reach",
				"setting", l.Setting("advertised-host"))
		}
	}
}

// listenerGaps is like gaps for the named listeners.
func (s *security) listenerGaps() (gaps []string) {
	c := s.config
	for _, l := range c.NamedListeners() {
		if core.HostIsLoopback(l.Host) {
			continue
		}
		if l.TLS != core.ListenerTLSRequired && !c.Network.Plaintext {
			gaps = append(gaps, "the listener "+l.Name+" accepts connections without TLS: set "+l.Setting("tls")+
				"=required, or set network.plaintext=true if this is intentional")
		}
		if l.Login == core.LoginOptional {
			gaps = append(gaps, "authentication is optional on the listener "+l.Name+": set "+l.Setting("login")+
				"=required once all clients have credentials")
		}
	}
	return gaps
}
