// Peers compares PulseMQ with other brokers. They run in alternation on one machine, with the same
// message sizes, batches and requests in flight.
//
//	contests.go     the workloads, who takes part in which, and the regression thresholds
//	contestants.go  the brokers in their settings; choice.go those that were asked for
//	contest.go      the runs of a contest; turn.go one of one contestant
//	peer.go         what a broker has to be able to do to take part
//	pulsemq.go      PulseMQ, driven by pulsebench
//	jetstream.go    NATS JetStream; nats/ has its server and its drivers
//	iggy.go         Apache Iggy, driven by iggy-bench
//	apache_kafka.go Apache Kafka, driven by java/Load.java
//	ceiling.go      the disk and an echo, without a broker
//	kafka.go        `peers kafka`: both brokers under the same Kafka clients
//	server.go       a process that says when it is ready
//	standing.go     a contestant's figures; floor.go judges them, table.go prints them
//
// It is a module of its own, so that the dependencies of other brokers reach nobody else.
package main
