name: Images

on:
  pull_request:
    paths: [.dockerignore, .github/workflows/images.yml, "deploy/docker/**", "deploy/helm/**", "tests/image/**"]
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  build:
    runs-on: ubuntu-26.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - name: Build both images from the full Dockerfile
        run: |
          for target in base flink; do
            docker build --file deploy/docker/Dockerfile --target "$target" --tag "weir:$target" .
            docker run --rm "weir:$target" sql -e 'SELECT 1;'
            docker run --rm --entrypoint python3 "weir:$target" -c 'import pip, weir'
          done
          docker cp "$(docker create weir:base):/usr/local/bin/weir" weir
      - uses: actions/upload-artifact@v7
        with:
          name: binary
          path: weir
          retention-days: 1

  # A binary that was built on the runner would need a newer glibc than the images have.
  pods:
    needs: build
    runs-on: ubuntu-26.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: binary
          path: bin
      - run: chmod +x bin/weir && make test-image WEIR=bin/weir
