// Peers compares PulseMQ with other brokers. They take turns on one machine, with the same message
// sizes, batches and requests in flight.
//
//	contests.go     the workloads, their contestants and the regression thresholds
//	contestants.go  the brokers and their configurations; choice.go selects among them
//	contest.go      the runs of a contest; turn.go is one contestant's run
//	peer.go         the interface that each broker implements
//	pulsemq.go      PulseMQ, driven by pulsebench
//	jetstream.go    NATS JetStream; nats/ has its server and its drivers
//	iggy.go         Apache Iggy, driven by iggy-bench
//	apache_kafka.go Apache Kafka, driven by java/Load.java
//	ceiling.go      baselines: the raw disk and a no-op server
//	kafka.go        `peers kafka`: both brokers under the same Kafka clients
//	kafka_rate.go   `peers kafka-rate`: both brokers at fixed rates, through franz-go
//	transactions.go `peers transactions`: the latency of small transactions on both brokers
//	server.go       starts a process and waits until it is ready
//	standing.go     a contestant's results; floor.go checks them, and table.go prints them
//
// It is a separate module, so that nothing else depends on the other brokers' libraries.
package main
