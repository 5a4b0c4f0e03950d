package reactor

import "os"

// bootID changes with each start of the machine; it is "" where the system does not tell one.
func bootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return string(id)
}
