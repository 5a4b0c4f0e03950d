package secure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"testing"
)

// expandLabel is HKDF-Expand-Label without a context (RFC 8446, section 7.1).
func expandLabel(secret []byte, label string, length byte) []byte {
	label = "tls13 " + label
	info := string([]byte{0, length, byte(len(label))}) + label + "\x00"
	key, _ := hkdf.Expand(sha256.New, secret, info, int(length))
	return key
}

// firstRecord returns the first TLS record to be encrypted with a traffic secret. The content must
// be short, and its last byte must be the TLS content type.
func firstRecord(secret []byte, content string) []byte {
	block, _ := aes.NewCipher(expandLabel(secret, "key", 16))
	gcm, _ := cipher.NewGCM(block)
	header := []byte{23, 3, 3, 0, byte(len(content) + gcm.Overhead())}
	return gcm.Seal(slices.Clone(header), expandLabel(secret, "iv", 12), []byte(content), header)
}

// Unlike other libraries, crypto/tls never requests a key update, so the test builds the request.
func TestKeyUpdateIsAcknowledgedAndTrafficContinues(t *testing.T) {
	const updateRequested, handshake, data = "\x18\x00\x00\x01\x01", "\x16", "\x17"
	p := newPipe(t, tls.VersionTLS13)
	server, client := p.from, p.to
	if server.State().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor has no AES")
	}
	logged := regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`)
	secret, err := hex.DecodeString(logged.FindStringSubmatch(p.keyLog.String())[1])
	records := slices.Concat(firstRecord(secret, updateRequested+handshake),
		firstRecord(expandLabel(secret, "traffic upd", sha256.Size), "ping "+data))
	for b := range slices.Chunk(records, 3) {
		err = errors.Join(err, server.Decrypt(b, p))
	}
	if len(p.sealed) == 0 {
		t.Error("the update is not answered")
	}
	err = errors.Join(err, server.Encrypt([]byte("pong")))
	if err = errors.Join(err, client.Decrypt(p.sealed, p)); err != nil ||
		string(p.got) != "ping pong" {
		t.Errorf("%q: %v", p.got, err)
	}
}
