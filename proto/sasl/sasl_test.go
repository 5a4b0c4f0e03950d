package sasl

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// The exchange of RFC 7677, section 3, as it is and with one change by the server.
func TestClientChecksTheBroker(t *testing.T) {
	const server = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096" +
		" v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
	for _, c := range []struct {
		old, new string
		sent     int // 1: the proof is kept back
	}{{"", "", 2}, {"v=6", "v=7", 2}, {"r=r", "r=x", 1}, {"4096", "4095", 1},
		{"4096", "65537", 1}} {
		responses, sent := strings.Fields(strings.Replace(server, c.old, c.new, 1)), 0
		_, err := converse("user", "pencil", "rOprNGfwEbeRWgbNEkqO",
			func(*proto.AuthRequest) (*proto.AuthResponse, error) {
				sent++
				return &proto.AuthResponse{Done: true, Data: []byte(responses[sent-1])}, nil
			})
		if (err == nil) != (c.old == "") || sent != c.sent {
			t.Errorf("%+v: %d sent, %v", c, sent, err)
		}
	}
}
