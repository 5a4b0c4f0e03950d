package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startWithoutFeatures starts a broker behind a proxy that removes the features from ApiVersions
// responses. Unmodified clients then use the transaction protocol from before KIP-890. It returns the
// proxy's address.
func startWithoutFeatures(t *testing.T, settings ...string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	b := startBroker(t, append(settings, "kafka.advertised-host=127.0.0.1", "kafka.advertised-port="+port)...)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go hideFeatures(client, b.kafka)
		}
	}()
	return listener.Addr().String()
}

// hideFeatures forwards one connection. Clients send ApiVersions first, and wait for each response.
func hideFeatures(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	for {
		request, err := readFrame(client)
		if err != nil || writeFrame(server, request) != nil {
			return
		}
		if kmsg.Key(binary.BigEndian.Uint16(request)) != kmsg.ApiVersions {
			break
		}
		response, err := readFrame(server)
		if err != nil {
			return
		}
		m := kmsg.ApiVersionsResponse{Version: int16(binary.BigEndian.Uint16(request[2:]))}
		if m.ReadFrom(response[4:]) == nil && m.ErrorCode == 0 {
			m.FinalizedFeaturesEpoch, m.FinalizedFeatures = -1, nil
			response = m.AppendTo(response[:4:4])
		}
		if writeFrame(client, response) != nil {
			return
		}
	}
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}

func readFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}

func writeFrame(w io.Writer, b []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}
