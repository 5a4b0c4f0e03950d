package ceiling

import (
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// The server's batches are the same size as those that fill the broker it is compared with.
	logBatchRecords = 1000
	logRecordBytes  = 256

	// logBatchesMax limits the batches in one response. A socket accepts far fewer at once.
	logBatchesMax = 256
)

// shownLog is the log that FETCH reads from each partition. Batches are generated on demand from
// their own head and a shared body, and can be verified like those of any run.
type shownLog struct {
	template *payload.Template
	records  int64 // in each partition, a multiple of logBatchRecords
}

// newShownLog rounds records up to whole batches. With 0, the partitions are empty.
func newShownLog(records int64) (*shownLog, error) {
	template, err := payload.NewTemplate(payload.Spec{Run: 1, Records: logBatchRecords,
		RecordBytes: logRecordBytes})
	if err != nil {
		return nil, err
	}
	return &shownLog{template: template,
		records: (records + logBatchRecords - 1) / logBatchRecords * logBatchRecords}, nil
}

// respond returns a complete frame in parts, which are valid until heads is reused.
func (l *shownLog) respond(id uint64, request *proto.FetchRequest, heads []byte,
	parts [][]byte) ([]byte, [][]byte) {
	from := max(request.Offset, 0) / logBatchRecords
	batches := min(max(int64(request.MaxBytes)/int64(l.template.BatchBytes()), 1), logBatchesMax,
		max(l.records/logBatchRecords-from, 0))
	response := proto.FetchResponse{LeaderEpoch: 1, HighWatermark: l.records,
		LogEndOffset: l.records}
	header := proto.FrameHeader{Version: proto.CommandFetch.Version(), Command: proto.CommandFetch,
		Answer: true, RequestID: id}
	// Reserve the capacity first, because appending must not move the parts.
	if need := proto.FrameHeaderBytes + response.HeadSize() +
		int(batches)*l.template.HeadBytes(); cap(heads) < need {
		heads = make([]byte, 0, need)
	}
	heads = proto.AppendFrameHeader(heads[:0], header,
		response.HeadSize()+int(batches)*l.template.BatchBytes())
	heads = response.AppendHead(heads)
	parts = append(parts[:0], heads)
	for n := from; n < from+batches; n++ {
		begin := len(heads)
		heads = l.template.AppendHead(heads,
			payload.Mark{Producer: request.Partition, Counter: uint64(n)}, 1)
		head := proto.Batch(heads[begin:len(heads):len(heads)])
		head.SetBaseOffset(n * logBatchRecords)
		head.SetLeaderEpoch(1)
		parts = append(parts, head, l.template.Tail())
	}
	return heads, parts
}
