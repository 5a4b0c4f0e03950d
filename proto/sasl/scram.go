package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// This file implements the client side of SCRAM-SHA-256 (RFC 5802, RFC 7677) with the standard
// library. The broker's SCRAM library would add its Unicode tables to every application.

// iterationsMax bounds the work that a broker can ask of a client.
const iterationsMax = 1 << 16

var (
	challengeFields = regexp.MustCompile(`^r=([^,]+),s=([^,]+),i=([0-9]{1,9})(,|$)`)
	escapeName      = strings.NewReplacer("=", "=3D", ",", "=2C")
)

// converse runs the SCRAM exchange. The client proves that it knows the password, and the broker
// that it has the verifier.
func converse(user, secret, nonce string, ask Ask) (*proto.AuthResponse, error) {
	first := "n=" + escapeName.Replace(user) + ",r=" + nonce
	response, err := ask(&proto.AuthRequest{Mechanism: proto.MechanismSCRAM,
		Data: []byte("n,," + first)})
	if err != nil {
		return nil, err
	}
	challenge := string(response.Data)
	fields := challengeFields.FindStringSubmatch(challenge)
	if fields == nil || fields[1] == nonce || !strings.HasPrefix(fields[1], nonce) {
		return nil, errors.New("the broker's challenge is malformed or does not match this authentication attempt")
	}
	salt, err := base64.StdEncoding.DecodeString(fields[2])
	if err != nil {
		return nil, fmt.Errorf("invalid salt in the broker's challenge: %w", err)
	}
	iterations, _ := strconv.Atoi(fields[3])
	k, err := deriveKeys(secret, salt, iterations)
	if err != nil {
		return nil, err
	}
	final := "c=biws,r=" + fields[1] // biws is the header "n,," in base64
	exchange := first + "," + challenge + "," + final
	proof := sign(k.stored, exchange)
	subtle.XORBytes(proof, proof, k.client)
	response, err = ask(&proto.AuthRequest{
		Data: base64.StdEncoding.AppendEncode([]byte(final+",p="), proof)})
	if err != nil {
		return nil, err
	}
	signature := base64.StdEncoding.AppendEncode([]byte("v="), sign(k.server, exchange))
	if !response.Done || !hmac.Equal(response.Data, signature) {
		return nil, errors.New("the broker's SCRAM signature is invalid")
	}
	return response, nil
}

type keys struct{ client, stored, server []byte }

func checkIterations(iterations int) error {
	if iterations < proto.ScramIterations || iterations > iterationsMax {
		return fmt.Errorf("the broker asks for %d iterations; the allowed range is %d to %d",
			iterations, proto.ScramIterations, iterationsMax)
	}
	return nil
}

func deriveKeys(secret string, salt []byte, iterations int) (keys, error) {
	if err := checkIterations(iterations); err != nil {
		return keys{}, err
	}
	salted, err := pbkdf2.Key(sha256.New, secret, salt, iterations, sha256.Size)
	if err != nil {
		return keys{}, err
	}
	client := sign(salted, "Client Key")
	stored := sha256.Sum256(client)
	return keys{client, stored[:], sign(salted, "Server Key")}, nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
