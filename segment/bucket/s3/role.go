package s3

import (
	"crypto/x509"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// role provides the temporary keys of an IAM role. The library renews them well before they expire.
// If that fails, role keeps using them for as long as they are valid.
type role struct {
	credentials.Provider
	keys    credentials.Value
	retryAt time.Time
}

// newRole trusts the system's certificate authorities as well as ca, because the token service need
// not be the bucket's server.
func newRole(ca string) (*role, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	transport, err := newTransport(ca, roots)
	return &role{Provider: &credentials.IAM{Client: &http.Client{Transport: transport}}}, err
}

// RetrieveWithCredContext renews the keys.
func (r *role) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	keys, err := r.Provider.RetrieveWithCredContext(c)
	if err == nil {
		r.keys, r.retryAt = keys, time.Time{}
	} else if left := time.Until(r.keys.Expiration); left > 0 {
		r.retryAt = time.Now().Add(min(rereadInterval, left))
		return r.keys, nil
	}
	return keys, err
}

// IsExpired reports whether it is time to renew the keys.
func (r *role) IsExpired() bool { return r.Provider.IsExpired() && !time.Now().Before(r.retryAt) }
