name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ghcr.io

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-26.04, ubuntu-26.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      # The image's glibc, 2.35, decides where the packages run. A newer image excludes older systems.
      image: ubuntu:22.04
      # The container's own first process does not reap orphans.
      options: --init
    timeout-minutes: 180
    defaults:
      run:
        # In a container, the default is sh.
        shell: bash
    env:
      LANG: C.UTF-8
    steps:
      # Without git, the checkout has no repository, from which the packages take their commit and their list of files.
      # The image's perl lacks modules that OpenSSL's build needs. zstd is for the cache. `make package` installs the rest.
      - name: Install system packages
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends ca-certificates curl git make perl zstd
        env:
          DEBIAN_FRONTEND: noninteractive
      - name: Install rustup
        run: |
          curl --proto '=https' --tlsv1.2 -fsSL --retry 3 https://sh.rustup.rs |
            sh -s -- -y --no-modify-path --profile minimal --default-toolchain none
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
        env:
          # The runner sets HOME to /github/home instead of root's home directory, which rustup takes for a sign of sudo.
          RUSTUP_INIT_SKIP_SUDO_CHECK: "yes"
      - uses: actions/checkout@v7
      # The steps run as root, and the checkout action trusts the directory only for its own commands.
      - name: Trust the workspace, which belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag is the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: ./.github/actions/prepare
        with:
          # Names the image, because compiled objects depend on its glibc.
          cache: package-ubuntu-22.04
      - run: make package
        env:
          WEIR_IMAGE: ${{ env.REGISTRY }}/${{ github.repository }}
      - name: Deploy the example from the archive and the wheel
        run: tools/try-packages.sh dist
      # Both architectures write the chart under the same name.
      - if: runner.arch != 'X64'
        run: rm dist/*.tgz
      - uses: actions/upload-artifact@v7
        with:
          name: dist-${{ runner.arch }}
          path: dist/

  images:
    needs: packages
    strategy:
      matrix:
        include:
          - {runner: ubuntu-26.04, arch: amd64}
          - {runner: ubuntu-26.04-arm, arch: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    permissions:
      contents: read
      packages: write
    env:
      ARCH: ${{ matrix.arch }}
      TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - run: docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Build and push both images
        run: |
          image=$REGISTRY/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          build=(docker build --file deploy/docker/Dockerfile --build-arg "WEIR_COMMIT=${GITHUB_SHA::12}")
          "${build[@]}" --tag "$image-$ARCH" .
          "${build[@]}" --target flink --tag "$image-flink-$ARCH" .
          for tag in "$image-$ARCH" "$image-flink-$ARCH"; do
            docker run --rm "$tag" sql -e 'SELECT 1;'
            docker push "$tag"
          done

  publish:
    needs: [packages, images]
    runs-on: ubuntu-26.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: dist-*
          path: dist
          merge-multiple: true
      - name: Join the images of both architectures, and push the chart
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          version=${GITHUB_REF_NAME#v} repository=$REGISTRY/${GITHUB_REPOSITORY,,}
          for image in "$repository:$version" "$repository:$version-flink"; do
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          done
          helm push "dist/weir-$version.tgz" "oci://$repository/charts"
      - name: Create the release
        run: |
          (cd dist && sha256sum weir-* >SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" dist/* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
