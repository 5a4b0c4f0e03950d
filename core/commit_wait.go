package core

// CommitWaitMax is how long new writes wait for the commit in progress, in nanoseconds, before they are read and
// replicated anyway. The other replicas can then commit them, even if one disk is slow (ADR 9).
const CommitWaitMax = 2e6
