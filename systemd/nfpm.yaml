# One package. pushd has a keeper inside, pushctl explains both, and the three
# speak the same protocols only in versions that were released together; apart
# they would have to depend on each other by exact version. Nothing starts
# before the administrator starts it, so that the package may also be installed
# where only pushctl or only a keeper is wanted.
#
# Built by scripts/release/package.sh, which sets the variables and fills STAGE.
name: pushfleet
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${MAINTAINER}
homepage: ${HOMEPAGE}
description: |-
  push gateway for WebSocket and SSE, configurable at runtime
  pushd delivers messages to large numbers of WebSocket, server-sent events,
  HTTP stream and long-poll connections, and reports which are slow and why.
  keeper stores a fleet's settings, rolls out changes in steps and rolls them
  back when a guard fails. pushctl is the command-line tool for both.
license: Apache-2.0
depends:
  - systemd
  - passwd
  - ca-certificates # to verify an ACME server, webhook receivers and key URLs
suggests:
  - bash-completion
scripts:
  postinstall: systemd/scripts/postinst
  preremove: systemd/scripts/prerm
  postremove: systemd/scripts/postrm
contents:
  - {src: "${STAGE}/bin/pushd", dst: /usr/bin/pushd, expand: true, file_info: {mode: 0755}}
  - {src: pushd, dst: /usr/bin/pushfleetd, type: symlink, file_info: {mode: 0777}}
  - {src: pushd.8.gz, dst: /usr/share/man/man8/pushfleetd.8.gz, type: symlink}
  - {src: "${STAGE}/bin/keeper", dst: /usr/bin/keeper, expand: true, file_info: {mode: 0755}}
  - {src: "${STAGE}/bin/pushctl", dst: /usr/bin/pushctl, expand: true, file_info: {mode: 0755}}

  - {src: systemd/units/pushd.service, dst: /lib/systemd/system/pushd.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushd@.service, dst: /lib/systemd/system/pushd@.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushd.socket, dst: /lib/systemd/system/pushd.socket, file_info: {mode: 0644}}
  - {src: systemd/units/keeper.service, dst: /lib/systemd/system/keeper.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushctl-export@.service, dst: /lib/systemd/system/pushctl-export@.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushctl-probe.socket, dst: /lib/systemd/system/pushctl-probe.socket, file_info: {mode: 0644}}
  - {src: systemd/units/pushctl-probe@.service, dst: /lib/systemd/system/pushctl-probe@.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushfleet.target, dst: /lib/systemd/system/pushfleet.target, file_info: {mode: 0644}}
  - {src: systemd/units/pushfleet-backup.service, dst: /lib/systemd/system/pushfleet-backup.service, file_info: {mode: 0644}}
  - {src: systemd/units/pushfleet-backup.timer, dst: /lib/systemd/system/pushfleet-backup.timer, file_info: {mode: 0644}}
  - {src: systemd/sysusers.conf, dst: /usr/lib/sysusers.d/pushfleet.conf, file_info: {mode: 0644}}
  - {src: systemd/tmpfiles.conf, dst: /usr/lib/tmpfiles.d/pushfleet.conf, file_info: {mode: 0644}}
  - {src: systemd/sysctl.conf, dst: /usr/lib/sysctl.d/50-pushfleet.conf, file_info: {mode: 0644}}

  - {src: "${STAGE}/pushd.toml", dst: /usr/lib/pushfleet/etc/pushd/pushd.toml, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/keeper.toml", dst: /usr/lib/pushfleet/etc/keeper/keeper.toml, expand: true, file_info: {mode: 0644}}
  - {src: systemd/upgrade.env, dst: /usr/lib/pushfleet/etc/default/pushfleet, file_info: {mode: 0644}}
  - {src: "${STAGE}/pushd.env", dst: /usr/lib/pushfleet/etc/default/pushd, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/keeper.env", dst: /usr/lib/pushfleet/etc/default/keeper, expand: true, file_info: {mode: 0644}}

  - {src: "${STAGE}/pushd.8.gz", dst: /usr/share/man/man8/pushd.8.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/keeper.8.gz", dst: /usr/share/man/man8/keeper.8.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/pushctl.1.gz", dst: /usr/share/man/man1/pushctl.1.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/completion.bash", dst: /usr/share/bash-completion/completions/pushctl, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/completion.zsh", dst: /usr/share/zsh/vendor-completions/_pushctl, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/completion.fish", dst: /usr/share/fish/vendor_completions.d/pushctl.fish, expand: true, file_info: {mode: 0644}}

  - {src: "${STAGE}/copyright", dst: /usr/share/doc/pushfleet/copyright, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/changelog.gz", dst: /usr/share/doc/pushfleet/changelog.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/NEWS.md.gz", dst: /usr/share/doc/pushfleet/NEWS.md.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/protocol.md.gz", dst: /usr/share/doc/pushfleet/protocol.md.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/manual", dst: /usr/share/doc/pushfleet/manual, type: tree, expand: true}
  - {src: "${STAGE}/share", dst: /usr/share/pushfleet, type: tree, expand: true}
  - {src: systemd/lintian-overrides, dst: /usr/share/lintian/overrides/pushfleet, file_info: {mode: 0644}}
deb:
  compression: gzip
overrides:
  rpm:
    depends: [systemd, ca-certificates]
