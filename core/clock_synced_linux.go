package core

import "syscall"

// clockUnsynced is STA_UNSYNC: no time service has synchronized the kernel's clock recently.
const clockUnsynced = 0x40

func clockSynced() bool {
	var t syscall.Timex // zero modes change nothing
	_, err := syscall.Adjtimex(&t)
	return err == nil && t.Status&clockUnsynced == 0
}
