# The Debian package. deploy/dist runs nfpm in a copy of this folder, to which it adds bin/ and doc/.
name: queen
arch: ${DEB_ARCH}
version: ${DEB_VERSION}
version_schema: none
section: net
priority: optional
maintainer: Queen maintainers <queenmq@users.noreply.github.com>
homepage: https://github.com/queenmq/queen
description: |-
  partitioned message queue on PostgreSQL
  Queen keeps queues, keys and timers in PostgreSQL 15 or newer and serves them
  over HTTP. This package contains the broker, the maintainer and the sweeper
  with their systemd units, and the commands queen and queenctl.
suggests:
  - postgresql (>= 15)
contents:
  - {src: bin/*, dst: /usr/bin/, file_info: {mode: 0755}}
  - {src: "*.service", dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  # systemd reads the file as root, before it starts a service as an unprivileged user.
  - {src: queen.env, dst: /etc/queen/queen.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: doc/*, dst: /usr/share/doc/queen/, file_info: {mode: 0644}}
  - {src: copyright, dst: /usr/share/doc/queen/copyright, file_info: {mode: 0644}}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/queen, file_info: {mode: 0644}}
scripts:
  postinstall: postinst
  preremove: prerm
  postremove: postrm
