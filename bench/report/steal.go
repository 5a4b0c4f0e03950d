package report

import "fmt"

// StealShareMax is the share of the machine's CPU time that a hypervisor may take during a run.
const StealShareMax = 0.1

// StealCounts counts the runs whose steal time exceeded StealShareMax.
type StealCounts struct {
	Discarded int `json:"discarded"`
	Kept      int `json:"kept"` // because they were the last attempt
}

// StealNote returns a line break and a sentence that sums up the counts. It returns "" if no run was affected.
func StealNote(environments ...Environment) string {
	var discarded, kept int
	for _, e := range environments {
		if e.Steal != nil {
			discarded, kept = discarded+e.Steal.Discarded, kept+e.Steal.Kept
		}
	}
	if discarded == 0 && kept == 0 {
		return ""
	}
	return fmt.Sprintf("\nRuns with over %g%% CPU steal time: %d discarded, %d kept.", 100*StealShareMax, discarded, kept)
}
