# The .deb and the .rpm, for https://nfpm.goreleaser.com. `pack` sets the variables.
name: weir
version: ${VERSION}
arch: ${ARCH}
section: net
maintainer: The Weir authors
license: Apache-2.0
description: |-
  JetStream server for NATS clients
  Weir acknowledges a message when a majority of replicas has synced it,
  and its reads are linearizable.

contents:
  - { src: "${BINARY}", dst: /usr/bin/weir, expand: true, file_info: { mode: 0755 } }
  - { src: "${UNITS}/weir.service", dst: /usr/lib/systemd/system/weir.service, expand: true }
  - { src: "${UNITS}/weir@.service", dst: /usr/lib/systemd/system/weir@.service, expand: true }
  # Passwords and keys go into this file.
  - { dst: /etc/weir, type: dir }
  - src: deploy/package/weir.conf
    dst: /etc/weir/weir.conf
    type: config|noreplace
    file_info: { mode: 0640, group: weir }
  - { src: "${SHARE}/weir", dst: /usr/share/weir, type: tree, expand: true }
  - { src: "${SHARE}/doc/weir", dst: /usr/share/doc/weir, type: tree, expand: true }
  - { src: LICENSE, dst: /usr/share/doc/weir/copyright, packager: deb }
  - { src: "${SHARE}/bash-completion/completions/weir", dst: /usr/share/bash-completion/completions/weir, expand: true }
  - { src: "${SHARE}/fish/vendor_completions.d/weir.fish", dst: /usr/share/fish/vendor_completions.d/weir.fish, expand: true }
  - { src: "${SHARE}/zsh/site-functions/_weir", dst: /usr/share/zsh/vendor-completions/_weir, expand: true, packager: deb }
  - { src: "${SHARE}/zsh/site-functions/_weir", dst: /usr/share/zsh/site-functions/_weir, expand: true, packager: rpm }

scripts:
  preinstall: deploy/package/preinstall
  postinstall: deploy/package/postinstall
  preremove: deploy/package/preremove

rpm:
  buildhost: localhost
overrides:
  deb:
    depends: [passwd]
