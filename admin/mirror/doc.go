// Package mirror copies topics and consumer groups' offsets from a Kafka or PulseMQ cluster (the
// source) to a PulseMQ cluster (the destination). Every message keeps its offset. ADR 25 has the
// reasons for the design.
//
// A partition's position is the end of its log at the destination, and the broker appends a batch only
// there. A retry, a restart or a second mirror can therefore neither lose nor duplicate a message. The
// mirror's choices and problems are stored in the destination's topic settings (stored.go, ADR 25).
//
//	each round (mirror.go)                     for each source broker (fetcher.go)
//	  write the groups' pending offsets          fetch its partitions
//	  read the groups' offsets  (groups.go)      for each partition (partition.go)
//	  create and update topics  (topics.go)        compare the logs after a failure (tail.go)
//	  read the queues' states  (standby.go)        convert the batches             (batches.go)
//	  read the high watermarks                     write them to the destination   (write.go)
//	  store the problems      (problems.go)
//
// The order of a round matters. Whatever an application wrote before it committed an offset lies
// below the watermarks that are read after that offset. The offsets are safe only once every
// partition has reached those watermarks, so no input counts as consumed while its output is missing.
// If that takes long, they are copied as provisional offsets in the meantime (provisional.go).
//
// Users and permissions are copied independently of the rounds (users.go), so that a stalled topic can't delay a
// revocation. So are the settings through which a dead-letter topic inherits a deny, and dead letters wait for
// them (inherited_denies.go).
//
// Several mirrors share a topic's stored problem. If only one of them has a problem, the others keep clearing it.
package mirror
