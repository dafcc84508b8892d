# Publishes a release for a tag such as v1.2.3. CONTRIBUTING.md lists the variables and secrets that the repository needs.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  registry:
    name: Build, sign and push
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The binary runs on any glibc that is as new as the builder's, so this is the oldest supported Debian. buildah needs mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    env:
      REGISTRY: ${{ vars.REGISTRY }}
      COSIGN_KEY: env://COSIGN_PRIVATE_KEY
      HAPTIC_CACHE: /tmp/haptic
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Check the settings and the tag
        shell: bash
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          . host/haptic/packaging/common.sh
          [ -n "$REGISTRY" ] || fail "set the repository's variable REGISTRY, e.g. to registry.example/team"
          [ "$GITHUB_REF_NAME" = "v$(source_version)" ] || fail "the sources are $(source_version): tag them v$(source_version), or run make version"
      - name: Log in
        shell: bash
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          make release-tools
          "$HAPTIC_CACHE/go/bin/cosign" login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
      - name: Build, sign and push
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
        run: make release push
      - uses: actions/upload-artifact@v4
        with:
          name: files
          path: |
            /tmp/haptic/release/*
            !/tmp/haptic/release/images

  downloads:
    name: Attach the files to the tag
    needs: registry
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: files
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --notes "See CHANGELOG.md." ./*
