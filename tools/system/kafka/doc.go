// Package kafka runs clients of Kafka, as their users have them, against a broker. It is a module
// of its own, so that the broker's does not ask for these clients.
//
//	make test-process        franz-go; our answers beside those recorded from Kafka (testdata)
//	make kafka-check         some of franz-go's own tests, and a migration from a real Kafka
//	make kafka               every client of the directory smoke, Kafka's tools, Streams, Connect and Flink
//	make kafka-differences   the scenarios of differences.md, on three nodes of PulseMQ and of Kafka
//	make kafka-suites        the clients' own tests; the directory suites has the results
package kafka
