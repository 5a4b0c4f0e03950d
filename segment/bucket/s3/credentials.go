package s3

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/pulsemq/pulsemq/core"
)

// rereadInterval is how often a credentials file is read again.
const rereadInterval = time.Minute

// openCredentials uses exactly the source that is configured. There is no chain of fallbacks, so the
// broker contacts an instance metadata service only for core.RemoteCredentialsIAM.
func openCredentials(remote *core.RemoteConfig) (*credentials.Credentials, error) {
	switch remote.Credentials {
	case core.RemoteCredentialsIAM:
		role, err := newRole(remote.CA)
		return credentials.New(role), err
	case core.RemoteCredentialsEnv:
		id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
		if id == "" || secret == "" {
			return nil, errors.New("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set; or set remote.credentials to a file, or to iam")
		}
		return credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN")), nil
	}
	file := &credentialsFile{path: remote.Credentials}
	if _, err := file.Retrieve(); err != nil {
		return nil, err
	}
	return credentials.New(file), nil
}

// credentialsFile is a credentials.Provider that notices when its file is replaced.
type credentialsFile struct {
	path   string
	readAt time.Time
}

// RetrieveWithCredContext reads the file.
func (f *credentialsFile) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	value, err := (&credentials.FileAWSCredentials{Filename: f.path}).RetrieveWithCredContext(c)
	if errors.As(err, new(*fs.PathError)) {
		return value, err
	}
	// The parser's errors are not passed on, because they can quote a line with the secret.
	if err != nil || value.AccessKeyID == "" || value.SecretAccessKey == "" {
		return credentials.Value{}, errors.New("the credentials file must have a [default] section (or the one that AWS_PROFILE names) with aws_access_key_id and aws_secret_access_key")
	}
	f.readAt = time.Now()
	return value, nil
}

// Retrieve reads the file.
func (f *credentialsFile) Retrieve() (credentials.Value, error) {
	return f.RetrieveWithCredContext(nil)
}

// IsExpired reports whether it is time to read the file again.
func (f *credentialsFile) IsExpired() bool { return time.Since(f.readAt) >= rereadInterval }
