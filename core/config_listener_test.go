package core

import (
	"reflect"
	"strings"
	"testing"
)

// parseWords parses settings of the form key=value. "l." stands for "listeners.".
func parseWords(text string) (Config, ConfigErrors) {
	var settings []Setting
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		if rest, short := strings.CutPrefix(key, "l."); short {
			key = ListenerPrefix + rest
		}
		settings = append(settings, Setting{Key: key, Value: value})
	}
	return ParseConfig(settings, testMachine)
}

func TestNamedListenersInheritAndReadBack(t *testing.T) {
	c, errs := parseWords(`broker.node-id=3 network.host=0.0.0.0 security.login=none
		tls.cert-file=c tls.key-file=k tls.mode=optional tls.client-ca-file=ca tls.client-crl-file=crl
		l.b.port=2 l.b.cert-file=own l.b.key-file=ownkey l.b.client-ca-file=ownca l.b.advertised-port-base=30000
		l.a.port=9092 l.a.host=10.0.0.1 l.a.protocol=kafka`)
	want := []ListenerConfig{
		{Name: "a", Protocol: ProtocolKafka, Host: "10.0.0.1", Port: 9092, AdvertisedHost: "10.0.0.1", AdvertisedPort: 9092,
			TLS: ListenerTLSOptional, CertFile: "c", KeyFile: "k", ClientCAFile: "ca", ClientCRLFile: "crl", Login: LoginNone},
		{Name: "b", Host: "0.0.0.0", Port: 2, AdvertisedPort: 30003, AdvertisedPortBase: 30000,
			TLS: ListenerTLSRequired, CertFile: "own", KeyFile: "ownkey", ClientCAFile: "ownca", Login: LoginRequired}}
	if got := c.NamedListeners(); errs != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v\nwant %+v", got, errs, want)
	}
	if c.Kafka.Port != KafkaOff {
		t.Error("the default Kafka listener did not give up its port")
	}
	var printed []Setting
	for _, v := range c.List(nil) {
		printed = append(printed, Setting{Key: v.Name, Value: v.Value})
	}
	if again, errs := ParseConfig(printed, testMachine); errs != nil || !reflect.DeepEqual(again.Network, c.Network) {
		t.Errorf("the printed settings read back as %+v, %v", again.Network, errs)
	}
}

func TestInvalidListenersAreRejected(t *testing.T) {
	for settings, want := range map[string]string{
		"l.port=1":                                  "must be listeners.NAME.SETTING",
		"l.my-net.port=1":                           "lowercase letters and digits",
		"l.a.port=1 l.a.prot=1":                     `did you mean "listeners.a.port"`,
		"l.a.login=none":                            `"listeners.a.port": every listener needs a port`,
		"l.a.port=9090":                             "network.port already uses",
		"l.a.port=1 l.b.port=1":                     "listeners.a.port already uses",
		"l.a.port=1 l.a.key-file=k":                 "set listeners.a.cert-file as well",
		"l.a.port=1 l.a.tls=required":               "TLS needs a certificate",
		"l.a.port=1 l.a.client-ca-file=ca":          "client certificates need TLS",
		"l.a.port=1 l.a.advertised-host=0.0.0.0":    `"listeners.a.advertised-host" = "0.0.0.0": clients cannot connect`,
		"l.a.port=1 l.a.advertised-port-base=65535": "the port is 65536",
		"l.a.port=1 l.a.advertised-port-base=5 l.a.advertised-port=5":                                        "remove this setting or",
		"l.a.port=1 l.a.cert-file=c l.a.key-file=k l.a.tls=off":                                              "the listener has TLS off",
		"l.a.port=1 l.a.cert-file=c l.a.key-file=k cluster.listen=0.0.0.0:9091":                              "could pose as a node",
		"l.a.port=1 l.b.port=2 l.c.port=3 l.d.port=4 l.e.port=5 l.f.port=6 l.g.port=7 l.h.port=8 l.i.port=9": "at most 8",
	} {
		if _, errs := parseWords(settings); len(errs) != 1 || !strings.Contains(errs.Error(), want) {
			t.Errorf("%s: got %v, want one error with %q", settings, errs, want)
		}
	}
}

func TestHintsHaveNoAddressIfClientsUseSeveralListeners(t *testing.T) {
	brokers := []Broker{{ID: 1, Listeners: []Listener{{ListenerClients, "a:1"}}},
		{ID: 2, Listeners: []Listener{{ListenerClients, "b:1"}, {NamedListener(ListenerKafka, "x"), "b:2"}}}}
	if got := HintAddress(brokers, 1); got != "a:1" {
		t.Errorf("got %q, want node 1's only address", got)
	}
	brokers[1].Listeners[1].Name = NamedListener(ListenerClients, "x")
	if got := HintAddress(brokers, 1); got != "" {
		t.Errorf("got %q, which a client of the listener x must not be sent to", got)
	}
}
