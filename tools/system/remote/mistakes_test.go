package remote

import (
	"bufio"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

func TestWrongSettingsAndCorruptObjectsDeleteNothing(t *testing.T) {
	t.Parallel()
	b := startTieredBroker(t, s3test.Start(t), "1MiB")
	b.produce(4 * recordsPerMiB)
	b.offload(3 * recordsPerMiB)
	// These records are in both places, so only the check of the bucket will keep them on disk.
	b.Ctl.Run("topic alter " + topic + " --config local.retention.bytes=unlimited")
	b.produce(4 * recordsPerMiB)
	b.Ctl.Run("remote flush --wait")
	local := b.partition().LocalStartOffset

	wrongKey := writeFile(t, "[default]\naws_access_key_id = test-key\naws_secret_access_key = not-the-secret\n")
	for _, wrong := range []struct{ setting, status, consumer string }{
		{"remote.credentials=" + wrongKey, "remote.credentials", "remote.credentials"},
		{"remote.url=s3://no-such-bucket/" + prefix, "remote.url", "remote.url"},
		{"remote.url=s3://" + s3test.Bucket + "/elsewhere", "remote.url", "the bucket is unavailable"},
	} {
		b.restart(wrong.setting)
		keys := b.keys()
		b.Ctl.Run("topic alter " + topic + " --config local.retention.bytes=0")
		b.AwaitLog(logUnavailable)
		b.Ctl.Expect("remote status", "3 "+wrong.status)
		if said := b.consumersComplaint(); !strings.Contains(said, "STORAGE_ERROR") || !strings.Contains(said, wrong.consumer) {
			t.Errorf("with %s, a consumer says %q, want a STORAGE_ERROR with %q", wrong.setting, said, wrong.consumer)
		}
		b.produce(2 * recordsPerMiB)
		b.awaitRetentionChecks()
		b.wantRecords(local)
		if got := b.partition().LocalStartOffset; got != local {
			t.Fatalf("with %s, the local start has moved from %d to %d", wrong.setting, local, got)
		}
		if got := b.keys(); !slices.Equal(got, keys) {
			t.Fatalf("with %s, the bucket has changed from\n%v\nto\n%v", wrong.setting, keys, got)
		}
	}
	if strings.Contains(b.Logged(), "not-the-secret") {
		t.Error("the log has the secret key")
	}
	b.restart()
	b.offload(3 * recordsPerMiB)
	b.wantRecords(0)

	b.wantCorruptObjectReported()
}

// wantCorruptObjectReported flips a bit in the first object, and then puts the intact object back.
func (b *tieredBroker) wantCorruptObjectReported() {
	objects := b.objects()
	intact := make([]byte, objects[0].Size)
	b.do(&core.BucketOp{Kind: core.BucketGet, Key: objects[0].Key, Data: [][]byte{intact}})
	replace := func(data []byte) {
		b.do(&core.BucketOp{Kind: core.BucketPut, Key: objects[0].Key, Data: [][]byte{data}})
		b.restart() // empties the cache
	}
	flipped := func(position int) []byte {
		data := slices.Clone(intact)
		data[position] ^= 1
		return data
	}

	replace(flipped(len(intact) / 2))
	reached, err := processtest.ReadNumbered(b.ctx, b.client, topic, 0, b.end)
	var lost *pulsemq.PartitionError
	if !errors.Is(err, pulsemq.ErrCorruptRecord) || !errors.As(err, &lost) || !lost.Stopped ||
		lost.Base != reached || lost.Next <= reached {
		b.Fatalf("a consumer stops at offset %d with %v, want CORRUPT_RECORD for that offset", reached, err)
	}
	b.wantRecords(lost.Next)
	b.AwaitLog(filepath.Base(objects[0].Key))

	replace(flipped(object.HeaderBytes / 100))
	if said := b.consumersComplaint(); !strings.Contains(said, filepath.Base(objects[0].Key)) {
		b.Errorf("a consumer says %q about a corrupt header, want the object's key", said)
	}
	b.Ctl.Run("remote flush --wait")
	b.Ctl.Expect("remote verify "+topic, "3 "+filepath.Base(objects[0].Key))
	if got := b.objects(); !slices.Equal(got, objects) {
		b.Fatalf("the objects have changed from\n%v\nto\n%v", objects, got)
	}

	replace(intact)
	b.wantRecords(0)
	b.Ctl.Run("remote verify " + topic)
}

// consumersComplaint returns the first line that pulsectl consume prints, on either of its outputs.
func (b *tieredBroker) consumersComplaint() string {
	c := b.Ctl.Command("consume", topic)
	out, err := c.StdoutPipe()
	processtest.Must(b.T, err)
	c.Stderr = c.Stdout
	processtest.Must(b.T, c.Start())
	defer func() { _, _ = c.Process.Kill(), c.Wait() }()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if line := lines.Text(); !strings.Contains(line, "has not responded yet") {
			b.Logf("%.400s", line)
			return line
		}
	}
	return ""
}

func (b *tieredBroker) do(op *core.BucketOp) {
	b.Helper()
	open(b.T, b.server.Config("")).Do(b.ctx, op)
	processtest.Must(b.T, op.Err)
}

// keys lists the whole bucket.
func (b *tieredBroker) keys() []core.BucketKey {
	list := &core.BucketOp{Kind: core.BucketList}
	b.do(list)
	return list.Keys
}

// objects lists the topic's objects, without their times.
func (b *tieredBroker) objects() (objects []core.BucketKey) {
	for _, k := range b.keys() {
		if k.Modified = 0; strings.Contains(k.Key, "/data/") {
			objects = append(objects, k)
		}
	}
	return objects
}
