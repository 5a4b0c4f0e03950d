name: Toolchains
description: Installs the toolchains of the SDKs. The runner's image already has rustup and a C compiler.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with: {python-version-file: .python-version}
    - uses: actions/setup-node@v7
      with: {node-version: 26}
    - uses: actions/setup-java@v6
      with: {distribution: temurin, java-version: 25, cache: maven}
    - uses: stCarolas/setup-maven@v5
      with: {maven-version: 3.10.3}
    - uses: actions/setup-dotnet@v6
      with: {dotnet-version: 10.0.x}
    # Clippy's warnings are errors, and each version of Rust adds some.
    - shell: bash
      run: rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt && rustup default 1.100.1
