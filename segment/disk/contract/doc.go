// Package contract has the assertions on operations and the path checks that all disk drivers
// share, so that a bug caught by one driver (usually the in-memory one, in the simulator) is not
// accepted by another.
package contract
