name: Prepare
description: Installs the Rust toolchain and micromamba, and restores the build cache.
inputs:
  cache:
    description: Jobs with the same name share a cache.
    required: true
runs:
  using: composite
  steps:
    - name: Install the toolchain of rust-toolchain.toml
      run: rustup toolchain install
      shell: bash
    # With it, the make targets install the versions of Python, Java and Node.js that the runner lacks.
    - uses: mamba-org/setup-micromamba@v3
    - name: Turn off incremental builds, whose data would exceed the cache's size limit
      run: echo CARGO_INCREMENTAL=0 >>"$GITHUB_ENV"
      shell: bash
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/weir
          !~/.cache/weir/run
          ~/.cargo/registry
        key: weir-${{ inputs.cache }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml') }}
        restore-keys: weir-${{ inputs.cache }}-${{ runner.arch }}-
    # A job in a container cannot change the kernel's settings.
    - name: Allow user namespaces, in which one test mounts a small disk
      run: test -e /.dockerenv || sudo sysctl --ignore -w kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
