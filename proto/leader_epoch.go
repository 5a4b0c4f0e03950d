package proto

// LeaderEpochAnyReplica stands in FETCH and SUBSCRIBE for the leader epoch of a reader who lets a
// follower answer.
const LeaderEpochAnyReplica = -2
