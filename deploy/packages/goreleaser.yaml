# `make release` builds these artifacts in bin/release/binaries. It publishes nothing.
version: 2
project_name: pulsemq
dist: bin/release/binaries

before:
  hooks: [deploy/packages/manuals.sh, deploy/packages/notices.sh bin/THIRD-PARTY-NOTICES]

snapshot:
  version_template: "{{ .Env.RELEASE }}-dev+{{ .ShortCommit }}"

builds:
  - &program
    id: pulsemq
    binary: pulsemq
    main: ./cmd/pulsemq
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=false]
    ldflags: ["-s -w -X github.com/pulsemq/pulsemq/core.Version={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *program
    id: pulsectl
    binary: pulsectl
    main: ./cmd/pulsectl
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]

archives:
  # The name has no version, so that install.sh can always find the latest archive.
  - name_template: "pulsemq_{{ .Os }}_{{ .Arch }}"
    allow_different_binary_count: true
    format_overrides: [{goos: windows, formats: [zip]}]
    files: [LICENSE, {src: bin/THIRD-PARTY-NOTICES, strip_parent: true}, {src: bin/share/*, dst: share}]

nfpms:
  - formats: [deb, rpm]
    description: Durable message broker with streams and work queues
    homepage: https://github.com/pulsemq/pulsemq
    maintainer: The PulseMQ project
    license: Apache-2.0
    section: net
    dependencies: [systemd]
    scripts:
      postinstall: deploy/packages/postinstall.sh
      preremove: deploy/packages/preremove.sh
    contents:
      - {src: deploy/packages/pulsemq.yaml, dst: /etc/pulsemq/pulsemq.yaml, type: config|noreplace}
      - {src: deploy/packages/sysusers.conf, dst: /usr/lib/sysusers.d/pulsemq.conf}
      - {src: deploy/systemd/pulsemq.service, dst: /usr/lib/systemd/system/pulsemq.service}
      - {src: deploy/prometheus/rules.yaml, dst: /usr/share/pulsemq/prometheus-rules.yaml}
      - {src: deploy/grafana/pulsemq.json, dst: /usr/share/pulsemq/grafana-dashboard.json}
      - {src: bin/share/*.1.gz, dst: /usr/share/man/man1/}
      - {src: bin/share/pulsectl.bash, dst: /usr/share/bash-completion/completions/pulsectl}
      - {src: bin/share/pulsectl.fish, dst: /usr/share/fish/vendor_completions.d/pulsectl.fish}
      - {src: bin/share/pulsectl.zsh, dst: /usr/share/zsh/vendor-completions/_pulsectl, packager: deb}
      - {src: bin/share/pulsectl.zsh, dst: /usr/share/zsh/site-functions/_pulsectl, packager: rpm}
      - {src: LICENSE, dst: /usr/share/doc/pulsemq/copyright}
      - {src: bin/THIRD-PARTY-NOTICES, dst: /usr/share/doc/pulsemq/THIRD-PARTY-NOTICES}

sboms:
  - artifacts: archive
    args: [$artifact, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: SHA256SUMS

changelog:
  disable: true
