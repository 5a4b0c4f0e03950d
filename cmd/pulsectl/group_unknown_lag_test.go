package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// failPartition1 forwards a broker's responses, but adds an error to each committed offset of partition 1.
func failPartition1(t *testing.T, client io.Writer, broker io.Reader) {
	for {
		frame := make([]byte, proto.FrameHeaderBytes)
		if _, err := io.ReadFull(broker, frame); err != nil {
			return
		}
		h, _, err := proto.DecodeFrameHeader(frame, 1<<20)
		if err != nil {
			t.Error(err)
			return
		}
		payload := make([]byte, h.PayloadBytes())
		if _, err := io.ReadFull(broker, payload); err != nil {
			return
		}
		var offsets proto.FetchOffsetsResponse
		if frame = append(frame, payload...); h.Command == proto.CommandFetchOffsets && offsets.Decode(payload) == nil {
			for i := range offsets.Items {
				if item := &offsets.Items[i]; item.Partition == 1 {
					item.Error, item.HighWatermark = *proto.CodeStorageError.Errorf("the disk has failed"), -1
				}
			}
			frame = proto.AppendFrame(nil, h.RequestID, &offsets)
		}
		if _, err := client.Write(frame); err != nil {
			return
		}
	}
}

func TestGroupCommandsFailIfAPartitionsLagIsUnknown(t *testing.T) {
	t.Parallel()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	processtest.Must(t, err)
	b := processtest.Start(t, fmt.Sprint("network.advertised-port=", proxy.Addr().(*net.TCPAddr).Port))
	var running sync.WaitGroup
	defer running.Wait()
	defer proxy.Close()
	running.Go(func() {
		for client, err := proxy.Accept(); err == nil; client, err = proxy.Accept() {
			broker, err := net.Dial("tcp", b.Address)
			if err != nil {
				t.Error(err)
				client.Close()
				continue
			}
			running.Go(func() { _, _ = io.Copy(broker, client); broker.Close() })
			running.Go(func() { failPartition1(t, client, broker); client.Close() })
		}
	})
	run := func(command, input string) (code int, stdout, stderr string) {
		var out, problems strings.Builder
		code = execute(context.Background(), streams{strings.NewReader(input), &out, &problems},
			append([]string{"--brokers", proxy.Addr().String()}, strings.Fields(command)...))
		return code, out.String(), problems.String()
	}
	for _, command := range []string{"topic create t --partitions 2", "produce t -p 0", "produce t -p 1",
		"group seek g --topic t --to start --create --execute"} {
		if code, _, stderr := run(command, "1\n2\n"); code != exitOK {
			t.Fatalf("%s exits with %d: %s", command, code, stderr)
		}
	}
	for command, want := range map[string]string{
		"group lag g":              "COMMITTED",
		"group lag -o json":        `"partition":0,"committed":0,"end":2,"lag":2`,
		"group leave g --topic t":  "a lag of 2 messages",
		"group delete g --dry-run": "",
	} {
		code, stdout, stderr := run(command, "")
		if code != 1 || !strings.Contains(stderr, `topic "t" partition 1 is unknown`) || !strings.Contains(stdout, want) || want == "" && stdout != "" {
			t.Errorf("%s exits with %d and prints %q and %q; want 1, %q and the partition", command, code, stdout, stderr, want)
		}
	}
}
