// Package s3test starts real S3 servers on the loopback interface: SeaweedFS and rclone. make remote
// installs them, and sets PULSEMQ_WEED and PULSEMQ_RCLONE to their paths.
package s3test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// Bucket is the name of the server's only bucket.
	Bucket = "pulsemq"

	accessKey = "test-key"
	secretKey = "test-secret"

	startWait = 2 * time.Minute
)

// Server is a running S3 server with one empty bucket.
type Server struct {
	Address string
	// Credentials is the path of a file for remote.credentials.
	Credentials string

	command *exec.Cmd
}

// Available reports whether SeaweedFS is installed.
func Available() bool { return os.Getenv("PULSEMQ_WEED") != "" }

// Start starts SeaweedFS and kills it when the test ends. It skips the test unless Available.
func Start(t testing.TB) *Server {
	t.Helper()
	if !Available() || testing.Short() {
		t.Skip("it needs SeaweedFS; make remote runs it")
	}
	dir := t.TempDir()
	s := new(Server)
	write(t, filepath.Join(dir, "s3.json"), fmt.Sprintf(
		`{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],"credentials":[{"accessKey":%q,"secretKey":%q}]}]}`,
		accessKey, secretKey))
	arguments := []string{"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.config=s3.json",
		"-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=1024", "-volume.max=40", "-volume.minFreeSpace=100MiB"}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc",
		"filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		address, err := process.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(address)
		arguments, s.Address = append(arguments, "-"+flag+"="+port), address // the last one is S3's
	}
	s.run(t, dir, os.Getenv("PULSEMQ_WEED"), arguments...)
	return s
}

// StartRclone is like Start, for rclone serve s3.
func StartRclone(t testing.TB) *Server {
	t.Helper()
	program, dir := os.Getenv("PULSEMQ_RCLONE"), t.TempDir()
	if program == "" || testing.Short() {
		t.Skip("it needs rclone; make remote runs it")
	}
	address, err := process.FreeAddress()
	if err == nil {
		err = os.Mkdir(filepath.Join(dir, "buckets"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Address: address}
	s.run(t, dir, program, "serve", "s3", "buckets", "--addr", address, "--auth-key", accessKey+","+secretKey)
	return s
}

// run starts the server's process in a directory, and creates the bucket and the credentials file.
func (s *Server) run(t testing.TB, dir, program string, arguments ...string) {
	t.Helper()
	s.Credentials = filepath.Join(dir, "credentials")
	write(t, s.Credentials, fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n",
		accessKey, secretKey))
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s.command = exec.Command(program, arguments...)
	s.command.Dir, s.command.Stdout, s.command.Stderr = dir, log, log
	s.command.Env = []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}
	if err := s.command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.command.Process.Kill()
		_ = s.command.Wait()
	})
	if err := s.createBucket(); err != nil {
		text, _ := os.ReadFile(log.Name())
		t.Fatalf("%s did not start: %v\n%s", program, err, text[max(0, len(text)-4096):])
	}
}

func write(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// createBucket returns once the server has stored two objects. A new server can take 20 seconds for
// one of them, which would use up most of a broker's deadline.
func (s *Server) createBucket() error {
	client, err := minio.New(s.Address, &minio.Options{Region: "us-east-1", MaxRetries: 1,
		Creds: credentials.NewStaticV4(accessKey, secretKey, "")})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startWait)
	defer cancel()
	create := func() error { return client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) }
	put := func() error {
		const size = 8 << 10
		_, err := client.PutObject(ctx, Bucket, "ready", bytes.NewReader(make([]byte, size)), size, minio.PutObjectOptions{})
		return err
	}
	remove := func() error { return client.RemoveObject(ctx, Bucket, "ready", minio.RemoveObjectOptions{}) }
	for _, step := range []func() error{create, put, remove, put, remove} {
		for err := step(); err != nil; err = step() {
			if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
				return err
			}
		}
	}
	return nil
}

// Config returns the configuration for a prefix of the bucket.
func (s *Server) Config(prefix string) core.RemoteConfig {
	return core.RemoteConfig{URL: "s3://" + Bucket + "/" + prefix, Endpoint: "http://" + s.Address,
		Credentials: s.Credentials}
}

// Settings returns the same as a broker's settings, each in the form key=value.
func (s *Server) Settings(prefix string) []string {
	c := s.Config(prefix)
	return []string{"remote.url=" + c.URL, "remote.endpoint=" + c.Endpoint, "remote.credentials=" + c.Credentials}
}

// Halt stops the server with SIGSTOP, so that requests hang.
func (s *Server) Halt() error { return s.command.Process.Signal(syscall.SIGSTOP) }

// Resume lets a halted server continue.
func (s *Server) Resume() error { return s.command.Process.Signal(syscall.SIGCONT) }
