package proto

// LeaderEpochAnyReplica is the leader epoch that allows a follower to serve a FETCH or SUBSCRIBE.
const LeaderEpochAnyReplica = -2
