package core

import "testing"

// Clients of Kafka are served unless the port is off, at the address of the others unless they have
// one of their own.
func TestKafkaSettings(t *testing.T) {
	for _, c := range []struct {
		settings []Setting
		want     KafkaConfig
		fault    string // key
	}{
		{nil, KafkaConfig{Host: "127.0.0.1", Port: 9092, Optional: true,
			AdvertisedHost: "127.0.0.1",
			AdvertisedPort: 9092}, ""},
		{[]Setting{{Key: "network.port", Value: "9092"}}, KafkaConfig{Host: "127.0.0.1",
			Port: KafkaOff, Optional: true, AdvertisedHost: "127.0.0.1"}, ""},
		{[]Setting{{Key: "kafka.port", Value: "9092"}, {Key: "network.host", Value: "0.0.0.0"}},
			KafkaConfig{Host: "0.0.0.0", Port: 9092, AdvertisedPort: 9092}, ""},
		{[]Setting{{Key: "kafka.port", Value: "0"}, {Key: "kafka.host", Value: "::"},
			{Key: "network.advertised-host", Value: "broker.test"}},
			KafkaConfig{Host: "::", AdvertisedHost: "broker.test"}, ""},
		{[]Setting{{Key: "kafka.port", Value: "9090"}}, KafkaConfig{}, "kafka.port"},
		{[]Setting{{Key: "kafka.port", Value: "9080"}}, KafkaConfig{}, "kafka.port"},
		{[]Setting{{Key: "kafka.port", Value: "-1"}}, KafkaConfig{}, "kafka.port"},
	} {
		config, errs := ParseConfig(c.settings, Machine{CPUs: 2, MemoryBytes: 4 * GiB})
		if c.fault != "" {
			if len(errs) != 1 || errs[0].Key != c.fault {
				t.Errorf("%v: %v, want a fault of %s", c.settings, errs, c.fault)
			}
			continue
		}
		c.want.PromoteTwoReplicas, c.want.FollowerFetching = true, true // the defaults
		if errs != nil || config.Kafka != c.want {
			t.Errorf("%v: %+v, %v; want %+v", c.settings, config.Kafka, errs, c.want)
		}
	}
}
