package diskfault

import "golang.org/x/sys/unix"

// Every simulated process touches a little of several new arenas. With huge pages, the kernel would clear 2 MiB for each.
func init() { _ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) }
