package core

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

const (
	// ListenerPrefix starts the settings of a named listener, as in listeners.external.port.
	ListenerPrefix = "listeners."
	// listenersMax limits the named listeners of a broker.
	listenersMax = 8
)

// A name has no punctuation, so that it can be recognized in an environment variable.
var listenerName = regexp.MustCompile(`^[a-z][a-z0-9]{0,31}$`)

// ListenerConfig configures a named listener, which serves clients in addition to network.port and
// kafka.port. Its "auto" settings stay unresolved, and Config.NamedListeners resolves them.
type ListenerConfig struct {
	Name     string
	Protocol ListenerProtocol
	Host     string
	Port     int

	AdvertisedHost     string
	AdvertisedPort     int
	AdvertisedPortBase int

	TLS                         ListenerTLS
	CertFile, KeyFile           string
	ClientCAFile, ClientCRLFile string
	Login                       LoginMode
}

// The types of choice settings. Each value is an index into its key's Choices.
type (
	ListenerProtocol = int
	ListenerTLS      = int
)

// The values of listeners.NAME.protocol.
const (
	ProtocolPulseMQ ListenerProtocol = iota
	ProtocolKafka
)

// The values of listeners.NAME.tls.
const (
	ListenerTLSAuto ListenerTLS = iota
	ListenerTLSRequired
	ListenerTLSOptional
	ListenerTLSOff
)

// Setting returns the full name of one of the listener's settings.
func (l *ListenerConfig) Setting(name string) string { return ListenerPrefix + l.Name + "." + name }

// ListenerKeys declares the settings of the named listener. The listener must exist in a Config
// before the keys are used with it.
func ListenerKeys(name string) []Key {
	key := func(setting, initial string, d Domain, doc string, field func(*ListenerConfig) any) Key {
		return Key{ListenerPrefix + name + "." + setting, initial, d, doc,
			func(c *Config) any { return field(c.listener(name)) }}
	}
	host := orAuto(hostDomain)
	port := Domain{Kind: KindCount, Min: 1, Max: math.MaxUint16, Auto: true}
	return []Key{
		key("protocol", "pulsemq", choiceOf("pulsemq", "kafka"),
			"Protocol of the listener's clients.",
			func(l *ListenerConfig) any { return &l.Protocol }),
		key("host", "auto", host,
			"IP address or host name to listen on. `auto` is network.host.",
			func(l *ListenerConfig) any { return &l.Host }),
		key("port", "auto", port,
			"Port to listen on. It must be set.",
			func(l *ListenerConfig) any { return &l.Port }),
		key("advertised-host", "auto", host,
			"Host that the listener's clients are told to connect to. `auto` is the listener's host. If it listens on all interfaces, `auto` is the address that the client connected to, and the machine's host name for other nodes' clients.",
			func(l *ListenerConfig) any { return &l.AdvertisedHost }),
		key("advertised-port", "auto", port,
			"Port that the listener's clients are told to connect to. `auto` is the listener's port.",
			func(l *ListenerConfig) any { return &l.AdvertisedPort }),
		key("advertised-port-base", "auto", port,
			"Advertise this number plus broker.node-id as the port, so that all nodes can share their settings. `auto` means not set.",
			func(l *ListenerConfig) any { return &l.AdvertisedPortBase }),
		key("tls", "auto", choiceOf("auto", "required", "optional", "off"),
			"Whether clients must use TLS. `auto` is `required` if the listener has its own cert-file, and otherwise follows tls.cert-file and tls.mode.",
			func(l *ListenerConfig) any { return &l.TLS }),
		key("cert-file", "auto", fileDomain,
			"PEM file with the listener's certificate and chain. `auto` is tls.cert-file.",
			func(l *ListenerConfig) any { return &l.CertFile }),
		key("key-file", "auto", fileDomain,
			"PEM file with the private key for the listener's cert-file. `auto` is tls.key-file.",
			func(l *ListenerConfig) any { return &l.KeyFile }),
		key("client-ca-file", "auto", fileDomain,
			"PEM file with the CAs that sign client certificates. `auto` is tls.client-ca-file.",
			func(l *ListenerConfig) any { return &l.ClientCAFile }),
		key("client-crl-file", "auto", fileDomain,
			"PEM file with revocation lists for the listener's client-ca-file. `auto` is tls.client-crl-file, unless the listener has its own client-ca-file.",
			func(l *ListenerConfig) any { return &l.ClientCRLFile }),
		key("login", "auto", loginDomain,
			"Whether clients must authenticate. With `none`, they may do everything except manage users. With `optional`, that applies only to clients without credentials. `auto` is `required` if the listener has its own client-ca-file, and otherwise follows security.login. If that is `auto` too, a listener that is not on loopback requires authentication.",
			func(l *ListenerConfig) any { return &l.Login }),
	}
}

// listener returns the named listener, or nil.
func (c *Config) listener(name string) *ListenerConfig {
	for i := range c.Network.Listeners {
		if l := &c.Network.Listeners[i]; l.Name == name {
			return l
		}
	}
	return nil
}

// Keys returns the declarations of all settings, including those of the named listeners.
func (c *Config) Keys() []Key {
	all := Keys()
	for _, l := range c.Network.Listeners {
		all = append(all, ListenerKeys(l.Name)...)
	}
	return all
}

// addListeners adds a listener for each name in the settings. It returns the other settings and
// those of valid listeners.
func (c *Config) addListeners(settings []Setting) (valid []Setting, errs ConfigErrors) {
	for _, s := range settings {
		rest, named := strings.CutPrefix(s.Key, ListenerPrefix)
		name, _, complete := strings.Cut(rest, ".")
		problem := ""
		switch {
		case !named || complete && c.listener(name) != nil:
		case !complete || !listenerName.MatchString(name):
			problem = "must be listeners.NAME.SETTING, such as listeners.external.port; a name has up to 32 lowercase letters and digits, and starts with a letter"
		case len(c.Network.Listeners) == listenersMax:
			problem = fmt.Sprintf("a broker can have at most %d named listeners", listenersMax)
		default:
			c.Network.Listeners = append(c.Network.Listeners, ListenerConfig{Name: name})
		}
		if problem == "" {
			valid = append(valid, s)
		} else {
			errs = append(errs, ConfigError{Key: s.Key, Source: s.Source, Problem: problem})
		}
	}
	slices.SortFunc(c.Network.Listeners, func(a, b ListenerConfig) int { return cmp.Compare(a.Name, b.Name) })
	return valid, errs
}

// NamedListeners returns the named listeners, with "auto" replaced by what they inherit. Login can
// still be auto, as in LoginMode, and AdvertisedHost is empty for a listener on all interfaces.
func (c *Config) NamedListeners() []ListenerConfig {
	list := slices.Clone(c.Network.Listeners)
	for i := range list {
		l := &list[i]
		l.Host = cmp.Or(l.Host, c.Network.Host)
		if l.AdvertisedHost == "" && !hostIsWildcard(l.Host) {
			l.AdvertisedHost = l.Host
		}
		if l.AdvertisedPortBase != 0 {
			l.AdvertisedPort = l.AdvertisedPortBase + int(c.Broker.NodeID)
		}
		l.AdvertisedPort = cmp.Or(l.AdvertisedPort, l.Port)
		switch {
		case l.TLS != ListenerTLSAuto:
		case l.CertFile != "" || c.TLS.Enabled() && c.TLS.Mode == TLSRequired:
			l.TLS = ListenerTLSRequired
		case c.TLS.Enabled():
			l.TLS = ListenerTLSOptional
		default:
			l.TLS = ListenerTLSOff
		}
		if l.Login == LoginAuto && l.ClientCAFile != "" {
			l.Login = LoginRequired
		}
		l.Login = cmp.Or(l.Login, c.LoginMode())
		if l.Login == LoginAuto && !HostIsLoopback(l.Host) {
			l.Login = LoginRequired
		}
		if l.CertFile == "" {
			l.CertFile, l.KeyFile = c.TLS.CertFile, c.TLS.KeyFile
		}
		if l.ClientCAFile == "" {
			l.ClientCAFile, l.ClientCRLFile = c.TLS.ClientCAFile, c.TLS.ClientCRLFile
		}
	}
	return list
}

// ClientTLS reports whether any listener for clients uses TLS.
func (c *Config) ClientTLS() bool {
	return c.TLS.Enabled() || slices.ContainsFunc(c.NamedListeners(),
		func(l ListenerConfig) bool { return l.TLS != ListenerTLSOff })
}

// listenerErrors checks the named listeners' settings against each other and the broker's.
func (c *Config) listenerErrors() (errs ConfigErrors) {
	resolved := c.NamedListeners()
	for i, given := range c.Network.Listeners {
		l := &resolved[i]
		reject := func(wrong bool, setting string, value any, problem string) {
			if wrong {
				errs = append(errs, ConfigError{Key: l.Setting(setting), Value: fmt.Sprint(value), Problem: problem})
			}
		}
		requires := func(setting, file, other, otherFile string) {
			reject(file != "" && otherFile == "", setting, file,
				"set "+l.Setting(other)+" as well, or remove this setting")
		}
		reject(l.Port == 0, "port", "", "every listener needs a port: set it, or check the listener's name in its other settings")
		user := c.portUser(l, resolved[:i])
		reject(user != "", "port", l.Port, user+" already uses this port on the same address: choose another port")
		reject(hostIsWildcard(given.AdvertisedHost), "advertised-host", given.AdvertisedHost,
			"clients cannot connect to this address: give a name or address at which they reach this node")
		reject(given.AdvertisedPort != 0 && l.AdvertisedPortBase != 0, "advertised-port", given.AdvertisedPort,
			"remove this setting or "+l.Setting("advertised-port-base"))
		reject(l.AdvertisedPort > math.MaxUint16, "advertised-port-base", l.AdvertisedPortBase,
			fmt.Sprintf("with broker.node-id added, the port is %d, but it must be at most 65535", l.AdvertisedPort))
		requires("cert-file", given.CertFile, "key-file", given.KeyFile)
		requires("key-file", given.KeyFile, "cert-file", given.CertFile)
		requires("client-crl-file", given.ClientCRLFile, "client-ca-file", given.ClientCAFile)
		off := l.TLS == ListenerTLSOff
		reject(!off && l.CertFile == "", "tls", "", "TLS needs a certificate: set tls.cert-file or "+l.Setting("cert-file"))
		reject(off && given.CertFile != "", "cert-file", given.CertFile, "the listener has TLS off: remove this setting or "+l.Setting("tls"))
		reject(off && given.ClientCAFile != "", "client-ca-file", given.ClientCAFile, "client certificates need TLS, which this listener does not have")
	}
	return errs
}

// portUser returns the setting that already has a listener's address, or "".
func (c *Config) portUser(l *ListenerConfig, earlier []ListenerConfig) string {
	same := func(host string, port int) bool { return l.Port != 0 && port == l.Port && hostsOverlap(host, l.Host) }
	switch {
	case same(c.Network.Host, c.Network.Port):
		return "network.port"
	case same(c.Kafka.Host, c.Kafka.Port):
		return "kafka.port"
	case same(c.Admin.Host, c.Admin.Port):
		return "admin.port"
	}
	for _, other := range earlier {
		if same(other.Host, other.Port) {
			return other.Setting("port")
		}
	}
	return ""
}
