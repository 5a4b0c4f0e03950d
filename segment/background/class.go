package background

// Class is a kind of disk work.
type Class uint8

// A Queue takes the classes up to Zeroing. The others run on workers.
const (
	// Produce is for large batches that go directly to their segments.
	Produce Class = iota
	// Backlog is for small batches that do so, because the journal has fallen behind.
	Backlog
	// Writeback is for segment writes of data that the journal has, and for the rolls that they cause.
	Writeback
	// Read is for consumers and replicas that read from disk, and for the jobs that find their offsets.
	Read
	// Zeroing is for preparing journal files.
	Zeroing
	// StateFiles is for state files, and for the indexes and sizes of finished segments.
	StateFiles
	// Deletion is for removing files and freeing their space.
	Deletion
	// Compaction is for rewriting segments.
	Compaction
	// Scrubbing is for checking segments.
	Scrubbing
	// Copy is for copying replicas, and for uploads.
	Copy
)

var classNames = [...]string{Produce: "large writes", Backlog: "backlogs", Writeback: "writeback", Read: "cold reads",
	Zeroing: "journal zeroing", StateFiles: "state files", Deletion: "deletion", Compaction: "compaction",
	Scrubbing: "scrubbing", Copy: "copies"}

// Classes is a set of classes, with one bit for each.
type Classes uint16

// Producers are the classes whose writes a producer waits for.
const Producers Classes = 1<<Produce | 1<<Backlog

// bulkClasses are the classes that use as much of the disk as they get.
const bulkClasses = Producers | 1<<Read | 1<<Zeroing | 1<<Compaction | 1<<Copy

// Names describes the classes for people.
func (c Classes) Names() (names []string) {
	for class, name := range classNames {
		if c&(1<<class) != 0 {
			names = append(names, name)
		}
	}
	return names
}
