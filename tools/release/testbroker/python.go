package main

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const pythonModule = "pulsemq_test_broker"

// archiveTime is the modification time of every entry, so that packages are reproducible.
var archiveTime = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// writeWheels writes one wheel per platform.
func writeWheels(out string, c contents) error {
	for target, binary := range c.binaries {
		tags := platforms[target].wheelTags
		wheel, err := zipFiles(wheelFiles(binary, tags, c.licenses))
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s-%s-py3-none-%s.whl", pythonModule, core.Release, strings.Join(tags, "."))
		if err := save(out, name, wheel); err != nil {
			return err
		}
	}
	return nil
}

func wheelFiles(binary []byte, tags []string, licenses []file) []file {
	info := pythonModule + "-" + core.Release + ".dist-info/"
	files := []file{{pythonModule + "/__init__.py", 0o644, nil}, {pythonModule + "/pulsemq", 0o755, binary}}
	metadata := fmt.Appendf(nil,
		"Metadata-Version: 2.4\nName: %s\nVersion: %s\nSummary: %s\nProject-URL: Source, %s\nLicense-Expression: Apache-2.0\n",
		packageName, core.Release, summary, repository)
	for _, license := range licenses {
		metadata = fmt.Appendf(metadata, "License-File: %s\n", license.name)
		files = append(files, file{info + "licenses/" + license.name, license.mode, license.data})
	}
	metadata = append(metadata, "Description-Content-Type: text/plain\n\nInstall pulsemq-client[test] to use this package.\n"...)
	wheel := []byte("Wheel-Version: 1.0\nGenerator: pulsemq\nRoot-Is-Purelib: false\n")
	for _, tag := range tags {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", tag)
	}
	files = append(files, file{info + "METADATA", 0o644, metadata}, file{info + "WHEEL", 0o644, wheel})
	var record []byte
	for _, f := range files {
		sum := sha256.Sum256(f.data)
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(f.data))
	}
	return append(files, file{info + "RECORD", 0o644, fmt.Appendf(record, "%sRECORD,,\n", info)})
}

// zipFiles compresses each file first, so that its header has the sizes. Streaming installers and
// PyPI's validation don't reliably accept the trailing data descriptors that CreateHeader writes.
func zipFiles(files []file) ([]byte, error) {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	for _, f := range files {
		var compressed bytes.Buffer
		deflater, _ := flate.NewWriter(&compressed, flate.DefaultCompression) // the level is valid
		if _, err := deflater.Write(f.data); err != nil {
			return nil, err
		}
		if err := deflater.Close(); err != nil {
			return nil, err
		}
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, ReaderVersion: 20, CRC32: crc32.ChecksumIEEE(f.data),
			CompressedSize64: uint64(compressed.Len()), UncompressedSize64: uint64(len(f.data))}
		header.SetMode(f.mode)
		//lint:ignore SA1019 CreateRaw ignores the field Modified.
		header.SetModTime(archiveTime)
		entry, err := w.CreateRaw(header)
		if err != nil {
			return nil, err
		}
		if _, err := compressed.WriteTo(entry); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return archive.Bytes(), err
}
