package line

import (
	"fmt"
	"strconv"
	"strings"
)

// Run is a range of consecutive offsets in one partition.
type Run struct {
	Partition   int
	Base, Count int64
}

// Messages describes messages without their payloads. It is the response to poll and take.
type Messages struct {
	Count, Bytes int
	Runs         []Run
}

// Add appends a message whose value has the given size.
func (m *Messages) Add(partition int, offset int64, size int) {
	m.Count++
	m.Bytes += size
	if len(m.Runs) > 0 {
		if last := &m.Runs[len(m.Runs)-1]; last.Partition == partition && last.Base+last.Count == offset {
			last.Count++
			return
		}
	}
	m.Runs = append(m.Runs, Run{partition, offset, 1})
}

// Fields encodes the messages as a response.
func (m *Messages) Fields() Fields {
	runs := make([]string, len(m.Runs))
	for i, r := range m.Runs {
		runs[i] = fmt.Sprintf("%d:%d:%d", r.Partition, r.Base, r.Count)
	}
	return Fields{"count": strconv.Itoa(m.Count), "bytes": strconv.Itoa(m.Bytes), "runs": strings.Join(runs, ",")}
}

// Messages decodes a response to poll or take.
func (f Fields) Messages() (Messages, error) {
	m := Messages{Bytes: f.Int("bytes")}
	for _, text := range f.List("runs") {
		var r Run
		if _, err := fmt.Sscanf(text, "%d:%d:%d", &r.Partition, &r.Base, &r.Count); err != nil {
			return m, fmt.Errorf("the run %q is not PARTITION:OFFSET:COUNT", text)
		}
		m.Count += int(r.Count)
		m.Runs = append(m.Runs, r)
	}
	if m.Count != f.Int("count") {
		return m, fmt.Errorf("count is %d, but the runs have %d messages", f.Int("count"), m.Count)
	}
	return m, nil
}
